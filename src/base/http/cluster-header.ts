/**
 * Hosts come and go, so a peer of another cluster may get the address of a member. At the REST port, this
 * header of a response has the id of the peer's cluster. A client sends it back, and a peer of any other
 * cluster then refuses the request with `other_cluster`.
 *
 * A caller without a token, and one at the S3 port, gets the id only if it has sent it. So it learns whether a URL
 * leads to that cluster.
 */
export const CLUSTER_HEADER = 'x-ringload-cluster';

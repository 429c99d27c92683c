/** etcd, API server, controller manager and scheduler on loopback. No kubelet runs: nodes are made up. */
import { execFile } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { CertificateFiles } from '../../support/certificate-files.ts';
import { Child, cleanEnvironment } from '../../support/child.ts';
import { freePort } from '../../support/free-port.ts';
import { waitFor } from '../../support/wait-for.ts';

export const KUBERNETES_BIN = resolve('.cache/kubernetes/bin');

export class ControlPlane implements AsyncDisposable {
  readonly port: number;
  readonly #folder: string;
  readonly #children: Child[] = [];

  private constructor(folder: string, port: number) {
    this.#folder = folder;
    this.port = port;
  }

  /** @param folder takes its files, among them `ca.crt` */
  static async start(folder: string): Promise<ControlPlane> {
    const plane = new ControlPlane(folder, await freePort());
    try {
      await plane.#start();
      return plane;
    } catch (thrown) {
      await plane[Symbol.asyncDispose]();
      throw thrown;
    }
  }

  /** Runs a script with `kubectl` and `helm`, as the administrator. @throws if it fails */
  sh(script: string, input = ''): Promise<string> {
    const env = cleanEnvironment({
      PATH: `${KUBERNETES_BIN}:${process.env['PATH'] ?? ''}`,
      KUBECONFIG: join(this.#folder, 'config'),
      HOME: this.#folder,
    });
    return new Promise((done, fail) => {
      const child = execFile('bash', ['-euc', script], { env }, (error, stdout) => {
        if (error) fail(new Error(error.message));
        else done(stdout.trim());
      });
      child.stdin!.on('error', () => undefined).end(input);
    });
  }

  /** Waits until the output of a script matches. */
  async until(script: string, expected: RegExp): Promise<void> {
    let last = '';
    await waitFor(async () => expected.test((last = await this.sh(script))), {
      what: script,
      deadlineMs: 120_000,
      intervalMs: 1000,
      context: () => [last, ...this.#children.map((child) => child.logs().slice(-1000))].join('\n'),
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#children.map((child) => child.stop(0)));
  }

  async #start(): Promise<void> {
    const at = (name: string): string => join(this.#folder, name);
    const { certFile, keyFile, caFile } = await CertificateFiles.write(this.#folder);
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    await writeFile(at('accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
    await writeFile(at('tokens.csv'), 'admin-token,admin,1,system:masters\n');
    const server = `https://127.0.0.1:${this.port}`;
    const config = {
      clusters: [{ name: 'it', cluster: { server, 'certificate-authority': caFile } }],
      users: [{ name: 'it', user: { token: 'admin-token' } }],
      contexts: [{ name: 'it', context: { cluster: 'it', user: 'it' } }],
      'current-context': 'it',
    };
    await writeFile(at('config'), JSON.stringify(config), { mode: 0o600 });
    const etcd = `http://127.0.0.1:${await freePort()}`;
    await this.#run('etcd', {
      'data-dir': at('etcd'),
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
      'unsafe-no-fsync': true,
    });
    await this.#run('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': this.port,
      'endpoint-reconciler-type': 'none',
      'tls-cert-file': certFile,
      'tls-private-key-file': keyFile,
      'token-auth-file': at('tokens.csv'),
      'authorization-mode': 'RBAC',
      'allow-privileged': true,
      'service-cluster-ip-range': '10.96.0.0/24',
      'service-account-issuer': server,
      'service-account-key-file': at('accounts.key'),
      'service-account-signing-key-file': at('accounts.key'),
    });
    await this.until('kubectl get --raw /readyz', /^ok$/);
    const client = { kubeconfig: at('config'), 'leader-elect': false, 'secure-port': 0 };
    const controllers = 'daemonset,statefulset,serviceaccount,persistentvolume-binder';
    await this.#run('kube-controller-manager', { ...client, controllers });
    await this.#run('kube-scheduler', client);
    await this.until('kubectl get serviceaccount default', /default/);
  }

  async #run(name: string, flags: Record<string, string | number | boolean>): Promise<void> {
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const command = join(KUBERNETES_BIN, name);
    this.#children.push(await Child.start({ command, args, env: cleanEnvironment() }));
  }
}

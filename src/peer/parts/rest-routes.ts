/** Puts the routes of the REST port in front of the services. */
import type { RequestListener } from 'node:http';
import { ownNames } from '../../admin/config/trust.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PlaceOffer } from '../../base/net/places.ts';
import { createHttpApp } from '../../http/app.ts';
import type { Principal } from '../../read/rights/principal.ts';
import { type LocalSocket, offerOf } from '../../read/server/io/place-offer.ts';
import { restCallers, s3Clients } from './access-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ReadParts } from './read-parts.ts';
import type { HubRepositories } from '../../http/hub/repositories.ts';
import type { HttpServices } from '../../http/rest/services.ts';

interface Context {
  readonly wiring: Wiring;
  readonly services: HttpServices;
  readonly repositories: HubRepositories;
  readonly reads: Pick<ReadParts, 'waitBook'>;
}

/** @param socket where programs of this host may ask for the places of files */
export function restRoutesOf(context: Context, socket: LocalSocket | undefined): RequestListener {
  const { reads, repositories } = context;
  const { platform, settings, cluster, access, logger, metrics } = context.wiring;
  const offerPlaces = (caller: Principal): PlaceOffer | undefined =>
    socket && {
      ...offerOf(socket, caller),
      ...(cluster.guests.follower && { guest: cluster.announcement.address }),
    };
  const hasKey = (id: string): boolean => s3Clients(settings, access.list).accessKeys.has(id);
  const app = createHttpApp(
    { ...context.services, offerPlaces, hasKey },
    {
      logger,
      clock: platform.clock,
      version: platform.version,
      hosts: ownNames(settings.config),
      repositories,
      callers: restCallers(settings, access, platform.clock),
      onExchange: (exchange) => {
        metrics.httpRequest(exchange);
        if (exchange.status === 401 && exchange.route.startsWith('/v1/files'))
          reads.waitBook.meter.fail(
            '',
            new RingloadError('unauthenticated', 'the token is missing or wrong'),
          );
      },
    },
  );
  const callback = app.callback();
  return (request, response) => void callback(request, response);
}

/** Logs at the start how the environment changes the way to S3 endpoints. */
import type { UnderStoreDependencies } from '../dependencies.ts';
import { AUTHORITY_VARIABLES, certificatesIn } from '../../../wire/io/authorities.ts';
import { Proxies } from './proxies.ts';

export function tellNetwork({ env, logger }: Pick<UnderStoreDependencies, 'env' | 'logger'>): void {
  const { names, exceptions, unusable } = new Proxies(env);
  if (Object.keys(names).length > 0) {
    logger.info('S3 endpoints are reached through a proxy', { ...names, except: exceptions });
  }
  for (const variable of unusable) {
    logger.warn('variable ignored, because it names no HTTP proxy', { variable });
  }
  for (const variable of AUTHORITY_VARIABLES) {
    const path = env[variable]?.trim() ?? '';
    if (path === '') continue;
    const certificateCount = certificatesIn(path).length;
    const fields = { variable, path, certificateCount };
    if (certificateCount > 0)
      logger.info('S3 endpoints may have certificates of these authorities', fields);
    else logger.warn('file without readable certificates ignored', fields);
  }
}

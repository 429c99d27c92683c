/** The last hour, as the peers have kept it. */
import type { ClusterHistory } from '../../src/contract/values.ts';
import { ask } from './api.ts';
import { Polled } from './polled-cell.ts';

const everyStep = (value: ClusterHistory | undefined): number => value?.stepMs ?? 10_000;

export const history = new Polled(() => ask<ClusterHistory>('v1/history'), everyStep);
/** The last ten minutes. */
export const recent = new Polled(() => ask<ClusterHistory>('v1/history?steps=60'), everyStep);

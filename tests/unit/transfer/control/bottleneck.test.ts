import test from 'ava';
import type { Bottleneck } from '../../../../src/base/model/reports/bottleneck.ts';
import {
  bottleneckOf,
  type EndpointKind,
  type OwnUse,
} from '../../../../src/transfer/control/bottleneck.ts';

interface Signs extends Partial<OwnUse> {
  readonly address?: string;
  readonly kind?: EndpointKind;
  readonly diskShare?: number;
  readonly isRefused?: boolean;
}

/** @param bottleneck what the controller of the endpoint has found */
function verdict(bottleneck: Bottleneck, signs: Signs = {}): Bottleneck | undefined {
  const { threadShare = 0.2, cacheShare = 0, diskShare = 0, isRefused = false } = signs;
  const { address = '192.0.2.1', kind = 'store' } = signs;
  const limit = { bottleneck, diskShare, isRefused };
  return bottleneckOf({ threadShare, cacheShare }, { name: `${address} 9000  `, kind, limit });
}

test('bottleneck: an idle peer names the line, the store or a setting', (t) => {
  for (const found of ['line', 'store', 'setting'] as const) t.is(verdict(found), found);
  t.is(verdict('setting', { kind: 'peer' }), 'line');
  t.is(verdict('line', { kind: 'streams' }), 'store');
});

test('bottleneck: loopback is no line', (t) => {
  for (const address of ['127.0.0.1', '::1', 'localhost']) {
    t.is(verdict('line', { address }), undefined);
    t.is(verdict('store', { address, kind: 'peer' }), undefined);
    t.is(verdict('store', { address }), 'store');
  }
});

test('bottleneck: a part of the peer that is full is the limit, unless the store refuses', (t) => {
  t.is(verdict('line', { cacheShare: 0.7 }), 'disk');
  t.is(verdict('store', { threadShare: 0.9 }), 'processor');
  t.is(verdict('store', { threadShare: 0.9, isRefused: true }), 'store');
});

test('bottleneck: beside a part that is neither idle nor full, nobody is blamed', (t) => {
  for (const signs of [{ threadShare: 0.7 }, { cacheShare: 0.3 }, { diskShare: 0.2 }])
    t.deepEqual([verdict('line', signs), verdict('store', signs)], [undefined, undefined]);
});

/** The account that the fake of Azure and Azurite share, and the signatures of Azure's REST reference. */
import { createHmac } from 'node:crypto';

export const ACCOUNT = 'account';
export const CONTAINER = 'container';
export const MOUNT = `az://${ACCOUNT}/${CONTAINER}`;
export const KEY = Buffer.alloc(64, 'the first key ').toString('base64');
export const OTHER_KEY = Buffer.alloc(64, 'the second key ').toString('base64');

export function signed(key: string, text: string): string {
  return createHmac('sha256', Buffer.from(key, 'base64')).update(text).digest('base64');
}

/** The signature of a service SAS, from version 2020-12-06 on. @param name `container[/blob]` */
export function sasSignature(key: string, sas: URLSearchParams, name: string): string {
  const field = (each: string): string => sas.get(each) ?? '';
  const rest = ['si', 'sip', 'spr', 'sv', 'sr', '', 'ses', 'rscc', 'rscd', 'rsce', 'rscl', 'rsct'];
  const lines = [...['sp', 'st', 'se'].map(field), `/blob/${ACCOUNT}/${name}`, ...rest.map(field)];
  return signed(key, lines.join('\n'));
}

export function containerSas(sp: string, se = '2099-01-01T00:00:00Z', key = KEY): string {
  const sas = new URLSearchParams({ sp, se, sv: '2022-11-02', sr: 'c' });
  sas.set('sig', sasSignature(key, sas, CONTAINER));
  return sas.toString();
}

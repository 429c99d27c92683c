/** Adds the field of a cut-off peer to a response, whichever door or route writes its head. */
import { CUT_OFF_FIELD } from '../../../../../base/http/cut-off.ts';
import type { ClientResponse } from './plain-response.ts';

export function sayIfCutOff(response: ClientResponse, wasCutOff: () => boolean): void {
  const writeHead = response.writeHead.bind(response);
  // `node:http` writes a head without fields for a response that ends without one.
  response.writeHead = (status, given?: string[]) => {
    const headers = given ?? [];
    const lacksField = wasCutOff() && !headers.some(isName);
    return writeHead(status, lacksField ? [...headers, ...CUT_OFF_FIELD] : headers);
  };
}

function isName(text: string, at: number): boolean {
  return at % 2 === 0 && text === CUT_OFF_FIELD[0];
}

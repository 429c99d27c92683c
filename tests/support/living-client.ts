/** A peer that has just woken from a pause refuses changes, and clients that are still there send them again. */
export function isPauseRefusal(status: number, body: string): boolean {
  return status === 503 && body.includes('this peer has stood still');
}

export async function sendChange(url: string, request: RequestInit): Promise<Response> {
  const response = await fetch(url, request);
  return isPauseRefusal(response.status, await response.clone().text())
    ? fetch(url, request)
    : response;
}

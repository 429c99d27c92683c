/** Reads the response of `POST /v1/files/batch` in the format `frames`. */
interface Frame {
  readonly name: string;
  readonly version?: string;
  readonly error?: { readonly code: string; readonly message: string };
  readonly text: string;
}

/** @throws if the answer does not end with a frame of zeros */
export function framesOf(response: Buffer): readonly Frame[] {
  const frames: Frame[] = [];
  for (let at = 0; ;) {
    const headBytes = response.readUInt32BE(at);
    const bodyBytes = Number(response.readBigUInt64BE(at + 4));
    at += 12;
    if (headBytes === 0) {
      if (at !== response.length) throw new Error('bytes follow the last frame');
      return frames;
    }
    const head = JSON.parse(response.toString('utf8', at, at + headBytes)) as Omit<Frame, 'text'>;
    at += headBytes;
    frames.push({ ...head, text: response.toString('latin1', at, at + bodyBytes) });
    at += bodyBytes;
  }
}

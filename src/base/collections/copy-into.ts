/** `copy` and `set` move unaligned bytes into or out of shared memory one by one, seven times slower. */
export function copyInto(target: Buffer, at: number, bytes: Uint8Array): void {
  if (bytes.length > 0) target.fill(bytes, at, at + bytes.length);
}

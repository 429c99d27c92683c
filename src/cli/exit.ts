import { RingloadError } from '../base/errors.ts';

/** `runCli` reports the errors of commands. This reports earlier errors and faults of `runCli`. Never rejects. */
export async function asProgram(run: () => Promise<void>): Promise<void> {
  try {
    await run();
  } catch (error) {
    process.stderr.write(`ringload: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = error instanceof RingloadError ? error.exitCode : 70;
  }
}

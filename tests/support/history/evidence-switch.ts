/** `JUDGES_EVIDENCE=1` holds the simulators to the promises of `follow-judge.ts`, in place of the leader's rounds. */
export const JUDGES_EVIDENCE = process.env['JUDGES_EVIDENCE'] === '1';

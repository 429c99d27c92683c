/** What the Helm chart runs on the nodes: the two processes that give pods their volumes, and a guest's helper. */
import type { CommandSpec, OptionSpec } from '../command.ts';

const PLACES: readonly OptionSpec[] = [
  {
    flags: '--name <name>',
    description: 'the driver name that volumes refer to (default csi.ringload)',
  },
  {
    flags: '--kubelet-dir <dir>',
    description: 'the directory of kubelet (default /var/lib/kubelet)',
  },
];

const ACCOUNT: OptionSpec = {
  flags: '--account-dir <dir>',
  description: 'directory with token and ca.crt for the API server (default: those of the pod)',
};

export const csi: CommandSpec = {
  name: 'csi',
  summary: 'provide paths as volumes to Kubernetes pods: driver, mounter',
  examples: [{ line: 'csi driver --peer ringload:19999', does: 'as the Helm chart runs it' }],
  subcommands: [
    {
      name: 'driver',
      summary: 'run the CSI driver that kubelet calls; each volume has its own token',
      examples: [{ line: 'csi driver --peer ringload:19999 --node gpu-7', does: 'until ^C' }],
      options: [
        ...PLACES,
        { flags: '--node <name>', description: 'name of this node (default: the host name)' },
        ACCOUNT,
      ],
      run: async (context, input) => (await import('../commands/csi.ts')).runDriver(context, input),
    },
    {
      name: 'mounter',
      summary: 'run the FUSE mounts of this node, so that they survive a restart of the driver',
      examples: [{ line: 'csi mounter --peer ringload:19999', does: 'as root, until ^C' }],
      options: [
        ...PLACES,
        {
          flags: '--allow-write',
          description: 'allow writable volumes; needs the PID namespace of the host',
        },
        { flags: '--spool-size <size>', description: 'as in fuse mount, for each writable volume' },
        { flags: '--read-ahead <size>', description: 'as in fuse mount, for each volume' },
        { flags: '--state-dir <dir>', description: 'as in fuse mount (default /var/tmp)' },
        {
          flags: '--token-dir <dir>',
          description: 'in-memory directory for the tokens of volumes (default /run/ringload-csi)',
        },
      ],
      run: async (context, input) =>
        (await import('../commands/csi.ts')).runMounter(context, input),
    },
    {
      name: 'node-flags',
      summary: 'print the flags of serve that give a guest the labels of its node',
      examples: [{ line: 'csi node-flags gpu-7 --label pool', does: 'prints --label=pool=h100' }],
      arguments: [{ name: '<node>', description: 'name of the node' }],
      options: [
        {
          flags: '--label <key>',
          description: 'a label of the node to copy to the guest',
          repeatable: true,
        },
        { flags: '--zone <key>', description: 'the label of the node that holds its zone' },
        ACCOUNT,
      ],
      run: async (context, input) =>
        (await import('../commands/csi.ts')).runNodeFlags(context, input),
    },
  ],
};

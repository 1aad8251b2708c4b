// `keep-cluster` confirms that a cluster was created next to an older one on purpose.
import { Command } from 'commander'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const details = `
A node that lost its disk and is started alone begins a second cluster. When the members of the older one find it where they miss
a member, it takes no commands any more; "glyn-node status" says so. This command is for a cluster that was meant to be one of its
own. To let the node join the older one instead, empty its data directory and start it with --bootstrap.`

export function createKeepClusterCommand({ io }: CommandContext): Command {
  const command = new Command('keep-cluster')
    .description('Takes commands, although this cluster was begun beside an older one.')
    .option('--json', 'JSON for programs')
    .addHelpText('after', details)
  return addTargetOptions(command).action(async (flags: TargetFlags & { readonly json?: boolean }) => {
    await withControlClient(io, flags, client => client.keepCluster())
    if (flags.json === true) return await writeJson(io.stdout, { kept: true })
    await writeLine(io.stdout, 'this cluster stays one of its own, and takes commands')
  })
}

// `resume-reactions` resumes handlers and processes after a shared store has lost events.
import { Command } from 'commander'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  # See which reactions have stopped, and what was lost
  $ glyn-node status

  # Resume all of them, on every node
  $ glyn-node resume-reactions

A shared store loses its newest events if it fails over to a lagging standby, or
is restored from an older backup. All reactions stop, because they may
have acted on those events. They resume at the first event after the loss, and
may receive some earlier events again.

WARNING: A new event can have the id, and therefore the idempotency key, of a
lost one. An outside service that knows the key may ignore the new call. See
docs/operate/shared-stores.md#when-the-database-loses-events.`

export function createResumeReactionsCommand({ io }: CommandContext): Command {
  const command = new Command('resume-reactions')
    .description(
      'Resumes handlers, activities and process managers on all nodes, after a shared store has lost events.',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (flags: TargetFlags & { readonly json?: boolean }) => {
    await withControlClient(io, flags, client => client.resumeReactions())
    if (flags.json === true) return await writeJson(io.stdout, { resumed: true })
    await writeLine(io.stdout, 'reactions will resume within seconds')
  })
}

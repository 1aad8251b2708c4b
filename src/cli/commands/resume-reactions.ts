// `resume-reactions` resumes handlers and processes after a shared store has lost events.
import { Command } from 'commander'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node status                 which are stopped, and what was lost
  $ glyn-node resume-reactions       all, on every node

A shared store that fails over to a standby that lagged, or is restored from an older backup, loses its newest events. Handlers
and processes may have acted on them, so they stop. They go on with the first event after the loss, and maybe some before it
once more. A new event can have the id, and so the idempotency key, of a lost one: what knows that key outside may ignore it.`

export function createResumeReactionsCommand({ io }: CommandContext): Command {
  const command = new Command('resume-reactions')
    .description('Lets handlers and processes go on, on all nodes, after a shared store has lost events.')
    .option('--json', 'JSON for programs')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (flags: TargetFlags & { readonly json?: boolean }) => {
    await withControlClient(io, flags, client => client.resumeReactions())
    if (flags.json === true) return await writeJson(io.stdout, { resumed: true })
    await writeLine(io.stdout, 'handlers and processes go on within seconds')
  })
}

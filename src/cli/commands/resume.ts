// `resume` lets a restored or recovered cluster call outside services.
import { Command } from 'commander'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node resume

  # Resume everything but one activity
  $ glyn-node handlers pause charge
  $ glyn-node resume

After \`restore\`, \`store adopt\` and \`recover\`, all handlers, activities,
consumers, function queries and timers wait for this command. They then repeat
whatever the old cluster did after the restore point, and overdue timers fire.
So stop that cluster and reconcile with your providers first. Never resume a
rehearsal. See docs/runbooks/restore.md#resume.`

export function createResumeCommand({ io }: CommandContext): Command {
  const command = new Command('resume')
    .description('Lets a restored or recovered cluster call outside services.')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (flags: TargetFlags & { readonly json?: boolean }) => {
    await withControlClient(io, flags, async client => {
      const resumed = await client.resume()
      if (flags.json === true) return await writeJson(io.stdout, resumed)
      await writeLine(
        io.stdout,
        resumed.wasPaused
          ? 'Handlers, activities, consumers and function queries are resumed. Overdue timers fire next.'
          : 'Nothing was paused by a restore or a recovery.',
      )
    })
  })
}

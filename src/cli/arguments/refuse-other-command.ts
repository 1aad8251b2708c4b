// A command that lists something and has subcommands would otherwise take a misspelt subcommand for an excess argument.
import type { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'

/** Throws INVALID_ARGUMENT if the command has an argument. */
export function refuseOtherCommand(
  command: Command,
  allowed = command.commands.map(one => one.name()).join(', '),
): void {
  const [other] = command.args
  if (other === undefined) return
  const text = `${command.name()} has no command ${JSON.stringify(other)}; allowed: ${allowed}, or no subcommand for the list`
  throw new GlynError('INVALID_ARGUMENT', text)
}

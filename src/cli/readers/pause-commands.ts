// The subcommands `pause` and `resume` of `handlers` and `processes`.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { type TargetFlags, withControlClient } from '../target.ts'

export interface PauseCommandSpec {
  readonly group: 'handlers' | 'processes'
  readonly argument: readonly [name: string, description: string]
  readonly examples: { readonly pause: string; readonly resume: string }
  /** The descriptions of the two commands. */
  readonly pause: string
  readonly resume: string
  /** What `pause` prints. */
  paused(name: string): string
}

export function addPauseCommands(parent: Command, { io }: CommandContext, spec: PauseCommandSpec): void {
  for (const action of ['pause', 'resume'] as const) {
    const subcommand = new Command(action)
      .description(spec[action])
      .argument(...spec.argument)
      .addHelpText('after', `\nExamples:\n  $ ${spec.examples[action]}`)
      .action(async (name: string, _: object, command: Command) => {
        const flags = command.optsWithGlobals<TargetFlags & { readonly json?: boolean }>()
        await withControlClient(io, flags, async client => {
          const outcome = await suggesting({ ENTITY_NOT_FOUND: name }, client[spec.group][action](name))
          if (flags.json === true) return await writeJson(io.stdout, outcome)
          const text = outcome.isPaused ? asCalled(io, spec.paused(name)) : `${name} is resumed.`
          await writeLine(io.stdout, text)
        })
      })
    parent.addCommand(subcommand)
  }
}

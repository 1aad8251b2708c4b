// `settings` shows and changes the cluster-wide settings at runtime.
import { Command } from 'commander'
import type { SharedSettings } from '../../api/node-api.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { GlynError } from '../../core/errors.ts'
import { fullCopyLostWithReplicas, statusIfAllowed, writeWarning } from '../full-copy-warning.ts'
import { type CommandContext, type Io, isNotStopped, writeJson, writeLine } from '../io.ts'
import { fromPairs } from '../parse-arguments.ts'
import { parseSetting } from '../settings.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node settings
  $ glyn-node settings replicas=5

  # Before a long maintenance
  $ glyn-node settings replace-after=1h

replicas is the maximum number of voters per partition. After a change, replicas
move while commands continue.

replace-after is how long a member may be down before its replicas move to other
nodes, if there are more nodes than replicas. 0 means never. See
docs/operate/routine-operations.md.`

const change: Readonly<Record<string, (value: string) => Partial<SharedSettings>>> = {
  replicas: value => ({ replicas: parseSetting('replicas', value) }),
  'replace-after': value => ({ replaceAfterMs: parseSetting('replace-after', value) ?? 0 }),
}

export function createSettingsCommand({ io }: CommandContext): Command {
  const command = new Command('settings')
    .description('Shows or changes the cluster-wide settings.')
    .argument('[name=value...]', 'replicas=<count>, replace-after=<time>')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(
    async (pairs: readonly string[], flags: TargetFlags & { readonly json?: boolean }) => {
      const changes = fromPairs(pairs, text => [text.split('=')[0] ?? '', parseChange(text)])
      const changed = Object.assign({}, ...Object.values(changes)) as Partial<SharedSettings>
      await withControlClient(io, flags, async client => {
        if (changed.replicas !== undefined)
          await warn(io, client, { replicas: changed.replicas, isJson: flags.json === true })
        const { replicas, replaceAfterMs } =
          pairs.length === 0 ? (await client.status()).cluster : await client.changeSettings(changed)
        if (flags.json === true) return await writeJson(io.stdout, { replicas, replaceAfterMs })
        const after = replaceAfterMs === 0 ? '0 (never)' : `${replaceAfterMs / 1000}s`
        await writeLine(io.stdout, `replicas       ${replicas}\nreplace-after  ${after}`)
      })
    },
  )
}

/** Scripts continue and find the warning on stderr. On a terminal, the change can be declined. */
async function warn(
  io: Io,
  client: Pick<ControlClient, 'status'>,
  { replicas, isJson }: { readonly replicas: number; readonly isJson: boolean },
): Promise<void> {
  const status = await statusIfAllowed(client)
  const lost = status === null ? null : fullCopyLostWithReplicas(status, replicas)
  if (lost === null) return
  await writeWarning(io, lost)
  if (!(await isNotStopped(io, 'This lowers the number of replicas', { isJson })))
    throw new GlynError('INVALID_ARGUMENT', 'nothing was changed, because you did not confirm')
}

function parseChange(text: string): Partial<SharedSettings> {
  const index = text.indexOf('=')
  const parse = change[text.slice(0, index)]
  if (index > 0 && parse !== undefined) return parse(text.slice(index + 1))
  const allowed = Object.keys(change).map(name => `${name}=<value>`)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(text)} is not a cluster setting; allowed: ${allowed.join(', ')}`,
  )
}

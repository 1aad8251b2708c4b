// `claims` reserves the unique values of all aggregates of a type, and lists those with two holders.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { executeRetrying } from '../../client/retrying.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { claimCommand, takenIn } from '../../core/aggregate/claims.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { type CommandContext, createPaint, type Io, writeJson, writeLine } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withPooledClient } from '../target.ts'

const examples = `
Examples:
  # Reserve the unique values of all aggregates of the type "member"
  $ glyn-node claims member

It reads the history of the type, and is safe to repeat. Nodes reserve values by
themselves, and \`status\` names duplicates, but without their values.
See docs/build/unique-values.md.

Exit code: 1 if two aggregates have the same value, or if the values of an
aggregate cannot be determined. Fix those aggregates, and run it again.`

/** The number of aggregates that are processed concurrently. */
const concurrency = 32

interface Conflict {
  readonly claim: string
  readonly aggregates: readonly [AggregateKey, AggregateKey]
}

export function createClaimsCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('claims')
    .description('Reserves the unique values of existing aggregates, and lists duplicates.')
    .argument('<type>', 'the aggregate type, such as member')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(
    async (type: string, flags: TargetFlags & { readonly json?: boolean }) => {
      const stop = new AbortController()
      const unsubscribe = io.onStopSignal(signal =>
        stop.abort(new GlynError('UNAVAILABLE', `stopped by ${signal}; the values reserved so far are kept`)),
      )
      try {
        await withPooledClient(io, flags, async client => {
          const found = await suggesting(
            { UNKNOWN_AGGREGATE_TYPE: type },
            claimAll(client, type, stop.signal),
          )
          if (flags.json === true) await writeJson(io.stdout, { type, ...found })
          else await printResult(io, type, found)
          if (found.conflicts.length + found.failed.length > 0) setExitCode(1)
        })
      } finally {
        unsubscribe()
        // After one command has failed, the others would retry on the closed client until their timeout.
        stop.abort()
      }
    },
  )
}

interface Found {
  readonly aggregates: number
  readonly conflicts: readonly Conflict[]
  /** Aggregates whose history does not match their code, or whose claims cannot be determined. */
  readonly failed: readonly { readonly aggregate: AggregateKey; readonly message: string }[]
}

async function claimAll(client: ControlClient, type: string, signal: AbortSignal): Promise<Found> {
  const execute = executeRetrying(client.execute, { mayRetry: ({ retryable }) => retryable })
  const conflicts: Conflict[] = []
  const failed: Found['failed'][number][] = []
  let aggregates = 0
  const claim = async (id: string): Promise<void> => {
    try {
      const taken = takenIn(await execute(type, id, { type: claimCommand, data: {} }, { signal }))
      if (taken === undefined) return await claim(id)
      for (const { claim, aggregate } of taken)
        conflicts.push({ claim, aggregates: [aggregate, { type, id }] })
    } catch (error) {
      if (!hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) throw error
      failed.push({ aggregate: { type, id }, message: error.message })
    }
  }
  let ids: string[] = []
  const claimThese = async (): Promise<void> => {
    await Promise.all(ids.map(claim))
    aggregates += ids.length
    ids = []
  }
  // `now` would end at what this node knows, which may be far less after an import.
  const until = await client.heads({ signal })
  const events = client.subscribe({ from: 'start', until, filter: { aggregateTypes: [type] }, signal })
  // Do not rely on each aggregate's first event, which `carry` may have removed.
  const seen = new Set<string>()
  for await (const { aggregate, type: eventType } of events) {
    if (eventType === removedEventType || seen.has(aggregate.id)) continue
    seen.add(aggregate.id)
    ids.push(aggregate.id)
    if (ids.length === concurrency) await claimThese()
  }
  await claimThese()
  signal.throwIfAborted()
  return { aggregates, conflicts, failed }
}

async function printResult(io: Io, type: string, { aggregates, conflicts, failed }: Found): Promise<void> {
  const paint = createPaint(io, io.stdout)
  for (const { claim, aggregates: both } of conflicts) {
    const names = both.map(aggregateName).join(' and ')
    await writeLine(io.stdout, `${paint('red', 'taken twice')}  ${showText(claim)}: ${names}`)
  }
  for (const { aggregate, message } of failed)
    await writeLine(
      io.stdout,
      `${paint('red', 'not reserved')} ${aggregateName(aggregate)}: ${showText(message)}`,
    )
  const problems = [
    ...(conflicts.length === 0 ? [] : [`${conflicts.length} taken twice`]),
    ...(failed.length === 0 ? [] : [`${failed.length} not reserved`]),
  ]
  const found = problems.length === 0 ? 'all values are reserved' : problems.join(', ')
  await writeLine(io.stdout, `${counted(aggregates, 'aggregate')} of type ${type}: ${found}`)
}

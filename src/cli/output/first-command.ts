// Finds a command line that works with the application of a node that has just started.
import { join } from 'node:path'
import type { NodeApi } from '../../api/node-api.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { decide } from '../../core/aggregate/decide.ts'
import { isGlynError } from '../../core/errors.ts'
import { loadAggregates } from '../../plugin/load-aggregates.ts'

const firstEventMsMax = 1000

/** Returns the words after `glyn-node`. They write only to an empty history, because any other may be real data. */
export async function findFirstCommand(
  node: NodeApi,
  configDirectory: string | null,
): Promise<readonly string[]> {
  const { aggregates } = node.definitions()
  if (configDirectory === null || aggregates.size === 0) return ['status']
  if (await mayHaveEvents(node)) return ['stats']
  // The node has imported these files, so they come from the module cache.
  const { loaded } = await loadAggregates(join(configDirectory, 'aggregates'), {
    importTimeoutMs: firstEventMsMax,
  })
  for (const { definition } of loaded) {
    const name = aggregates.get(definition.type)?.find(name => opensWithoutData(definition, name))
    if (name !== undefined) return ['send-command', definition.type, 'example-1', name]
  }
  // Without a command's name, `send-command` lists the commands with their fields.
  const [type] = loaded.map(({ definition }) => definition.type)
  return type === undefined ? ['status'] : ['send-command', type, 'example-1']
}

async function mayHaveEvents(node: NodeApi): Promise<boolean> {
  const signal = AbortSignal.timeout(firstEventMsMax)
  try {
    for await (const _ of node.subscribe({ from: 'start', until: 'now', order: 'partition', signal }))
      return true
    return signal.aborted
  } catch (error) {
    if (signal.aborted || isGlynError(error)) return true
    throw error
  }
}

/** A decision is pure, so trying it changes nothing. */
function opensWithoutData(definition: AnyAggregate, type: string): boolean {
  try {
    const decided = decide(definition, definition.emptyState, { type, data: {} })
    return decided.type !== 'rejected' && decided.events.length > 0
  } catch (error) {
    if (isGlynError(error)) return false
    throw error
  }
}

// Names the handlers and process managers to which an import delivers its events, because they repeat their side effects.
import { describeKind } from '../../api/readers/describe-calls.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { callRetrying } from '../../client/retrying.ts'
import { hasCode, messageOf } from '../../core/errors.ts'

/** `types` has the aggregate types of the export, or is null if they are not known in advance. Returns null if nothing reacts. */
export async function describeImportReactions(
  client: ControlClient,
  types: ReadonlySet<string> | null,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<string | null> {
  const advice = 'To avoid repeated side effects, see docs/connect/import-and-export.md.'
  try {
    const names = await callRetrying(() => findReacting(client, types, options.signal), options)
    return names.length === 0
      ? null
      : `these will react to the imported events as to new ones: ${names.join(', ')}. ${advice}`
  } catch (error) {
    // An import needs no permission to read the status.
    if (!hasCode(error, 'FORBIDDEN')) throw error
    return `handlers and process managers react to imported events, but cannot be listed: ${messageOf(error)}. ${advice}`
  }
}

async function findReacting(
  client: ControlClient,
  types: ReadonlySet<string> | null,
  signal: AbortSignal,
): Promise<string[]> {
  const { reactions } = await client.status({ signal })
  const { boxes } = reactions.length === 0 ? { boxes: [] } : await client.flow({ signal })
  return reactions.flatMap(reaction => {
    const { kind, name } = reaction
    const wanted = boxes.find(box => box.kind === kind && box.name === name)?.aggregateTypes
    return types === null || wanted === undefined || wanted.some(type => types.has(type))
      ? `${describeKind(reaction)} ${name}`
      : []
  })
}

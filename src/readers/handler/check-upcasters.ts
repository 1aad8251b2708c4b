// A handler whose first load has failed is loaded again later. By then, its file may belong to a release with other upcasters
// than the node's, and a side effect from the wrong shape of an event cannot be undone.
import { GlynError } from '../../core/errors.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { type AggregateFile, isUnchanged, mentionsUpcast } from '../../plugin/aggregate-files.ts'

/** Throws PLUGIN_FAILED if an aggregate that the filter admits has changed on disk, and has or had upcasters. */
export function checkUpcastersAreCurrent(
  files: readonly AggregateFile[],
  filter: EventFilter | undefined,
): void {
  for (const one of files) {
    const { file, parts, aggregateType, hasUpcasters } = one
    if (aggregateType !== null && filter?.aggregateTypes?.includes(aggregateType) === false) continue
    if (isUnchanged(one) || !(hasUpcasters || mentionsUpcast([file, ...parts.map(part => part.file)])))
      continue
    throw new GlynError(
      'PLUGIN_FAILED',
      `${file} has changed since this node started, so the node may lack the upcasters that this code was written for. Restart the node`,
    )
  }
}

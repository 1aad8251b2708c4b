// Supplies one version of a query file with events. Its thread upcasts them, except for the aggregates that are defined in code.
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { passesSinceRenamed } from '../../core/event-filter.ts'
import type { Log } from '../../core/log.ts'
import { currentVersion } from '../../core/upcast.ts'
import { noUpcasters } from '../../readers/query/own-upcasters.ts'
import type { EventSource } from '../../readers/query/query.ts'
import { createEventUpcaster } from '../../readers/upcast-events.ts'
import type { EventKind, LocalStore } from '../../store/store.ts'
import { type EventSourceNeeds, eventSource, hashesOf } from './event-source.ts'

export interface FileSourceNeeds extends EventSourceNeeds {
  readonly options: { readonly aggregates?: readonly AnyAggregate[]; readonly reload?: boolean }
  readonly store: Pick<LocalStore, 'eventKinds'>
  readonly log: Log
}

/** Returns a function that creates the source of one version. */
export function fileSources(needs: FileSourceNeeds, databasePath: string | null): () => EventSource {
  const { aggregates, options, log } = needs
  const inCode: ReadonlyMap<string, AggregateBinding> = new Map(
    [...aggregates].filter(([type]) => options.aggregates?.some(one => one.type === type)),
  )
  // A reload can break a file, and only reads through the host wait for such a file.
  const upcaster = createEventUpcaster({ aggregates: inCode, log, mayChange: options.reload })

  return () => {
    const renamed = new Map(upcaster.renamed)
    let own = noUpcasters

    /** Whether the event has a version, or a name from a rename or a split, that only the node's aggregate knows. */
    function isNewer({ aggregateType, eventType, version }: EventKind): boolean {
      const definition = aggregates.get(aggregateType)?.definition
      if (definition === undefined || inCode.has(aggregateType)) return false
      const known = own.versions.get(aggregateType)?.get(eventType) ?? 1
      if (version > known) return version <= currentVersion(definition, eventType)
      return [...(needs.upcaster.renamed.get(aggregateType) ?? [])].some(
        ([former, names]) =>
          names.includes(eventType) && own.renamed.get(aggregateType)?.has(former) !== true,
      )
    }

    return {
      ...eventSource({ ...needs, upcaster: { ...upcaster, renamed } }, databasePath),
      upcasterHashes: filter => hashesOf(inCode, filter),
      own: {
        takesStored: aggregateType => !inCode.has(aggregateType),
        learn(upcasters) {
          own = upcasters
          renamed.clear()
          for (const [type, names] of [...upcasters.renamed, ...upcaster.renamed]) renamed.set(type, names)
        },
        findNewer: filter =>
          needs.store
            .eventKinds()
            .filter(kind =>
              passesSinceRenamed(filter, { ...kind, type: kind.eventType }, needs.upcaster.renamed),
            )
            .filter(isNewer)
            .map(({ aggregateType, eventType, version }) => `${aggregateType}/${eventType} v${version}`),
      },
    }
  }
}

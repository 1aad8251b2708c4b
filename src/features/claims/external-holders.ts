// An external append decides nothing and reserves nothing, so it can make an aggregate hold a value that no register knows.
import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { Append } from '../../store/append.ts'

/**
 * Calls `onAppend` for each type with `claims`, before and after its appends. The appends wait for the first call, so that
 * a crash cannot hide them.
 */
export function watchAppends(
  host: AggregateHost,
  aggregates: ReadonlyMap<string, AggregateBinding>,
  onAppend: (type: string) => Promise<void> | undefined,
): AggregateHost {
  const notify = (appends: readonly Append[]): Promise<void>[] =>
    [...new Set(appends.map(({ aggregate }) => aggregate.type))]
      .filter(type => aggregates.get(type)?.definition.claims !== undefined)
      .flatMap(type => onAppend(type) ?? [])

  return {
    ...host,
    append(partition, appends) {
      const waits = notify(appends)
      const append = () => host.append(partition, appends)
      // Appending synchronously where possible preserves the order of the calls.
      const appended = waits.length === 0 ? append() : Promise.all(waits).then(append)
      return appended.finally(() => Promise.all(notify(appends)))
    },
    async prepareAppends(partition, appends) {
      await Promise.all(notify(appends))
      const prepared = await host.prepareAppends(partition, appends)
      return {
        ...prepared,
        write: stamps => prepared.write(stamps).finally(() => Promise.all(notify(appends))),
      }
    },
  }
}

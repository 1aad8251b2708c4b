// The statistics of activities in the report of a simulation.

/** What the activities did in a run, including the restored cluster. */
export interface ActivityCounts {
  /** The calls of `handle`. */
  calls: number
  /** The recorded results and pages that came from `handle`. */
  results: number
  /** The recorded results that came from `onGiveUp`. */
  gaveUp: number
  /** The results that lost against giving up. */
  late: number
  /** The calls that returned for an event or a page for which another call had already returned. */
  competing: number
  /** The commands that were rejected. */
  rejected: number
}

export const noActivityCounts = (): ActivityCounts => ({
  calls: 0,
  results: 0,
  gaveUp: 0,
  late: 0,
  competing: 0,
  rejected: 0,
})

export function addActivityCounts(first: ActivityCounts, second: ActivityCounts): ActivityCounts {
  const sum = { ...first }
  for (const name of Object.keys(sum) as (keyof ActivityCounts)[]) sum[name] += second[name]
  return sum
}

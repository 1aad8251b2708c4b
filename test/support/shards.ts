// Implements `--shard i/n`, which splits the test files into n parts that need about the same CPU time.
import { exitWithUsageError, takeFlag } from './parse-flags.ts'
import { expectedSeconds, readRecordedTimes } from './recorded-times.ts'

interface Shard {
  /** Counts from 1. */
  readonly number: number
  readonly count: number
}

/** Takes `--shard i/n` or `--shard=i/n` out of the arguments. */
export function parseShard(args: readonly string[]): { shard: Shard | undefined; others: string[] } {
  const { value, others } = takeFlag(args, '--shard')
  if (value === undefined) return { shard: undefined, others }
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(value)?.map(Number) ?? []
  if (number < 1 || number > count) {
    const found = value === '' ? '--shard has no value' : `--shard ${value} is not a shard`
    exitWithUsageError(`${found}. Write i/n with i from 1 to n, such as --shard 2/4.`)
  }
  return { shard: { number, count }, others }
}

/**
 * Returns the files of one shard in their original order. Each file, the costliest first, goes to the shard with the least
 * work. Shards run on different machines, so the result must depend on neither the locale nor the order of `files`.
 */
export function filesOfShard(
  files: readonly string[],
  { number, count }: Shard,
  times = readRecordedTimes(),
): string[] {
  // Without files, tap would run everything that .taprc includes.
  if (count > files.length) {
    exitWithUsageError(
      `--shard ${number}/${count} would leave a shard empty. Use at most as many shards as test files: ${files.length}.`,
    )
  }
  const costliestFirst = files
    .toSorted()
    // Every file must add some work, or one shard would get all files with a time of zero.
    .map(file => ({ file, seconds: Math.max(expectedSeconds(file, times), 0.1) }))
    .sort((a, b) => b.seconds - a.seconds)
  const totals = new Array<number>(count).fill(0)
  const own = new Set<string>()
  for (const { file, seconds } of costliestFirst) {
    const least = Math.min(...totals)
    const index = totals.indexOf(least)
    totals[index] = least + seconds
    if (index === number - 1) own.add(file)
  }
  return files.filter(file => own.has(file))
}

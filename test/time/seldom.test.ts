// A failure that goes on for a day leaves a page in the log, and a new one is told at once.
import t from 'tap'
import type { Log } from '../../src/core/log.ts'
import { throttledLog } from '../../src/time/throttled-log.ts'

function createLog() {
  const lines: { readonly message: string; readonly repeated: unknown }[] = []
  const write = (fields: Readonly<Record<string, unknown>>, message: string): void =>
    void lines.push({ message, repeated: fields['repeated'] })
  const hidden: string[] = []
  const log: Log = {
    debug: (_, message) => void hidden.push(message),
    info: write,
    warn: write,
    error: write,
  }
  return { log, lines, hidden }
}

t.test('what fails every second for a day is told some thirty times', async t => {
  const { log, lines, hidden } = createLog()
  const day = 24 * 3600
  for (let second = 0; second < day; second += 1)
    throttledLog(log, { now: () => second * 1000 }, 'boom').warn({}, `boom ${second}`)
  t.ok(lines.length > 24 && lines.length < 32, String(lines.length))
  t.strictSame(lines.slice(0, 3), [
    { message: 'boom 0', repeated: undefined },
    { message: 'boom 60', repeated: 59 },
    { message: 'boom 180', repeated: 119 },
  ])
  const told = lines.reduce((sum, { repeated }) => sum + 1 + Number(repeated ?? 0), 0)
  t.ok(day - told < 3600, 'each is counted, but for those since the last line')
  t.equal(hidden.length + lines.length, day, 'whoever looks for a mistake sees all of them')
})

t.test('another failure, another log, and one that was gone for long are told at once', async t => {
  const { log, lines } = createLog()
  const other = createLog()
  const at = (ms: number) => ({ now: () => ms })
  throttledLog(log, at(0), 'a').error({}, 'a')
  throttledLog(log, at(1), 'b').error({}, 'b')
  throttledLog(other.log, at(2), 'a').error({}, 'a')
  throttledLog(log, at(3), 'a').error({}, 'a')
  t.equal(lines.length, 2)
  t.equal(other.lines.length, 1)
  throttledLog(log, at(60_000), 'a').error({}, 'a')
  throttledLog(log, at(1000_000), 'a').error({}, 'back')
  throttledLog(log, at(1060_000), 'a').error({}, 'after the first pause')
  t.strictSame(
    lines.map(({ message }) => message),
    ['a', 'b', 'a', 'back', 'after the first pause'],
  )
})

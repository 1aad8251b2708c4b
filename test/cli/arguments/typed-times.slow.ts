// A time that the CLI shows has its offset, and a typed time without one is echoed in both zones.
import t from 'tap'
import { createTerminalLog } from '../../../src/cli/output/terminal-log.ts'
import { inTimeZone } from '../../support/in-time-zone.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { cappedCounter } from '../../support/memory-node.ts'
import { createServedWorld } from '../../support/served-world.ts'

const cwd = await createFolder(t)
/** No node runs and no file exists, so each command fails after the note. */
const stderrOf = async (line: string): Promise<string> => (await runCli(cwd, line.split(' '))).err

t.test('each option that takes a time echoes one without an offset, before anything else', async t => {
  inTimeZone(t, 'Europe/Berlin')
  for (const line of [
    'restore missing.db --data-dir new --at',
    'restore missing.db --data-dir new --json --at',
    'backup verify missing.db --at',
    'check --at',
    'state counter a --at',
    'export out.db --format sqlite --since',
    'sql --events select --until',
    'consumers create mails --from',
    'consumers reset mails --yes --from',
    'token create ci --may status --expires',
    'import missing.csv --records --time',
  ])
    t.equal(
      (await stderrOf(`${line} 2026-07-01T08:00`)).split('\n')[0],
      `note: ${line.split(' ').at(-1)} has no offset, so it means 2026-07-01T08:00:00Z (UTC), which is 2026-07-01T10:00:00+02:00 on this machine. If you meant local time, write 2026-07-01T08:00:00+02:00`,
      line,
    )
  t.match(
    await stderrOf('restore missing.db --data-dir new --at 2026-01-05'),
    'which is 2026-01-05T01:00:00+01:00 on',
  )
})

t.test('a time with an offset, a sequence and a duration are not echoed', async t => {
  inTimeZone(t, 'Europe/Berlin')
  for (const line of [
    'restore missing.db --data-dir new --at 2026-07-01T08:00Z',
    'restore missing.db --data-dir new --at 2026-07-01T08:00+02:00',
    'state counter a --at 2026',
    'token create ci --may status --expires 90d',
    'import missing.csv --timeout 5000',
    'start --stop-delay 5000',
    'consumers create mails --from start',
  ])
    t.notMatch(await stderrOf(line), 'has no offset', line)
})

t.test('a machine in UTC echoes nothing', async t => {
  inTimeZone(t, 'UTC')
  t.notMatch(await stderrOf('restore missing.db --data-dir new --at 2026-07-01T08:00'), 'has no offset')
})

t.test('the log on a terminal has the offset of its times', async t => {
  inTimeZone(t, 'Asia/Kolkata')
  const io = createMemoryIo(cwd)
  createTerminalLog(io, { isDebug: false })('info', {}, 'ready')
  t.match(io.err(), /^\d\d:\d\d:\d\d\+05:30 ready\n$/)
})

t.test('the times of story and explain state their zone, and can be typed back', async t => {
  inTimeZone(t, 'Asia/Kolkata')
  const world = await createServedWorld(t)
  const a = await world.start('a', { partitions: 1, aggregates: [cappedCounter] })
  await a.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
  await world.advance(5000)
  await a.execute('counter', 'c', { type: 'Add', data: { by: 5000 } })
  t.match((await world.cli('story counter c --data-dir a')).out, /Last activity at [\d-]{10}T[\d:.]+Z: /)
  const [, refusedAt] =
    /^(.+?) +Add +too_much/m.exec((await world.cli('explain counter c --data-dir a')).out) ?? []
  t.match(await world.cli(`state counter c --data-dir a --at ${refusedAt}`), {
    out: /sequence 1,/,
    err: /^$/,
  })
})

// A time on the dashboard means the same moment when it is typed into a command.
import t from 'tap'
import { formatTime } from '../../src/page/format.ts'
import { parseMoment } from '../../src/time/moment.ts'
import { inTimeZone } from '../support/in-time-zone.ts'

for (const [zone, time, day, shown] of [
  ['UTC', '2026-03-01T12:00:00Z', '2026-03-01', '12:00:00 +00:00'],
  ['Africa/Lagos', '2026-03-01T23:30:05Z', '2026-03-02', '00:30:05 +01:00'],
  ['America/St_Johns', '2026-01-01T02:00:00Z', '2025-12-31', '22:30:00 -03:30'],
  // The clocks go back, so this time of day occurs twice.
  ['Europe/Berlin', '2026-10-25T00:30:00Z', '2026-10-25', '02:30:00 +02:00'],
  ['Europe/Berlin', '2026-10-25T01:30:00Z', '2026-10-25', '02:30:00 +01:00'],
] as const)
  t.test(`${time} is shown as ${shown} in ${zone}`, async t => {
    inTimeZone(t, zone)
    const timeMs = Date.parse(time)
    t.equal(formatTime(time, timeMs), shown)
    const later = formatTime(time, timeMs + 200 * 86_400_000)
    t.equal(later, `${day} ${shown}`)
    t.equal(parseMoment(later), timeMs)
  })

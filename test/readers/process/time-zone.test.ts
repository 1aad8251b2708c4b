// Stored timers name a zone and a local time, so these results must never change. Release 0.13.0 computes the same ones.
import t from 'tap'
import { checkTimeZone, offsetMs, toUtc } from '../../../src/readers/process/time-zone.ts'

const localTimes = [
  ['a skipped time is shifted by the gap', 'Europe/Berlin', '2027-03-28T02:30', '2027-03-28T01:30:00'],
  ['a repeated time counts the first time', 'Europe/Berlin', '2027-10-31T02:30', '2027-10-31T00:30:00'],
  ['the end of the repeated hour', 'Europe/Berlin', '2027-10-31T03:00', '2027-10-31T02:00:00'],
  ['a skipped midnight', 'America/Havana', '2027-03-14T00:00', '2027-03-14T05:00:00'],
  ['a gap of half an hour', 'Australia/Lord_Howe', '2027-10-03T02:15', '2027-10-02T15:45:00'],
  ['a skipped day', 'Pacific/Apia', '2011-12-30T12:00', '2011-12-30T22:00:00'],
  ['a year beyond the listed transitions', 'America/New_York', '9999-07-01T12:00', '9999-07-01T16:00:00'],
  ['local mean time in a year below 100', 'Europe/Berlin', '0050-07-01T12:00', '0050-07-01T11:06:32'],
  ['a name in lower case', 'europe/berlin', '2027-07-01T12:00', '2027-07-01T10:00:00'],
  ['a fixed offset', '-03:30', '2027-07-01T12:00', '2027-07-01T15:30:00'],
  ['an abbreviation that is stored for Dhaka', 'BST', '2027-07-01T12:00', '2027-07-01T06:00:00'],
  ['an abbreviation with daylight saving', 'PST', '2027-07-01T12:00', '2027-07-01T19:00:00'],
  [
    'a zone that only Intl knows, before its summer',
    'SystemV/EST5EDT',
    '2027-04-15T12:00',
    '2027-04-15T17:00:00',
  ],
  ['the same zone in summer', 'SystemV/EST5EDT', '2027-07-01T12:00', '2027-07-01T16:00:00'],
] as const

t.test('a local time becomes the same instant as in earlier releases', async t => {
  for (const [what, zone, local, utc] of localTimes)
    t.equal(new Date(toUtc(zone, Date.parse(`${local}Z`))).toISOString(), `${utc}.000Z`, what)
})

t.test('the offset changes exactly at the transition, also for a fraction of a millisecond', async t => {
  const transitionMs = Date.parse('2027-03-28T01:00:00Z')
  t.equal(offsetMs('Europe/Berlin', transitionMs - 0.5), 3_600_000)
  t.equal(offsetMs('Europe/Berlin', transitionMs), 7_200_000)
})

t.test('a timestamp is no time zone, although Temporal would take its offset', async t => {
  t.throws(() => checkTimeZone('at', '2027-01-01T00:00:00Z'), { code: 'INVALID_ARGUMENT' })
})

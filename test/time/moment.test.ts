// Moments as people write them, and dates that no calendar has.
import t from 'tap'
import { checkMoment, parseMoment } from '../../src/time/moment.ts'

const read = (text: string): string | null => {
  const timeMs = parseMoment(text)
  return Number.isNaN(timeMs) ? null : new Date(timeMs).toISOString()
}

t.test('a moment means the same on every machine, however it is written', async t => {
  const noon = '2024-02-29T12:00:00.000Z'
  for (const text of [
    '2024-02-29T12:00',
    '2024-02-29T12:00Z',
    '2024-02-29 12:00:00',
    '2024-02-29 12:00 UTC',
    '2024-02-29t13:00:00+01:00',
    '2024-02-29 17:30:00 +0530',
    '2024-02-29 13:00:00+01',
    '2024-02-29 07:00 -5',
    '2024-02-29 17:30 UTC+5:30',
    '2024-02-29 07:00 \u221205:00',
    '2024-02-29T07:00 EST',
    '2024-02-29 12:00 PM',
    'Thu, 29 Feb 2024 12:00:00 GMT',
    'Thu Feb 29 2024 13:00:00 GMT+0100 (Central European Standard Time)',
  ])
    t.equal(read(text), noon, text)
  t.equal(read('2024-02-29'), '2024-02-29T00:00:00.000Z')
  t.equal(read('2024-02'), '2024-02-01T00:00:00.000Z')
  t.equal(read('2024-02-28T24:00'), '2024-02-29T00:00:00.000Z')
  t.equal(read('2024-02-29 12:00 AM'), '2024-02-29T00:00:00.000Z')
  t.equal(read('0099-01-01'), '0099-01-01T00:00:00.000Z')
  t.equal(read('2024-02-29T12:00:00.1239Z'), '2024-02-29T12:00:00.123Z')
})

t.test('each day of eight years is one, and the days after the end of a month are none', async t => {
  const two = (count: number): string => String(count).padStart(2, '0')
  for (let year = 1996; year < 2004; year += 1)
    for (let month = 1; month <= 12; month += 1)
      for (let day = 1; day <= 31; day += 1) {
        const text = `${year}-${two(month)}-${two(day)}`
        const isDay = day <= new Date(Date.UTC(year, month, 0)).getUTCDate()
        if (read(text) !== (isDay ? `${text}T00:00:00.000Z` : null)) t.fail(text)
      }
})

t.test('what is no moment is refused with its value and the reason', async t => {
  for (const [text, reason] of [
    ['2023-02-29', ', a day that does not exist'],
    ['2024-02-30T10:00Z', ', a day that does not exist'],
    ['Fri, 30 Feb 2024 10:00:00 GMT', ', a day that does not exist'],
    ['2024-13-01', ', a day that does not exist'],
    ['2024-02-29T24:01', ', a time of day that does not exist'],
    ['2024-02-29 13:00 PM', ', a time of day that does not exist'],
    ['2024-02-29T10:00+25:00', ', with an offset that does not exist'],
    ['+275760-09-13T00:00:00.000Z', ', after the year 9999'],
    ['9999-12-31T23:59:59-01:00', ', after the year 9999'],
    ['02/03/2024', ''],
    ['5', ''],
    ['2024-02-29 10:00 (CET)', ', whose time zone is only in brackets'],
    ['2024-02-29 10:00-17:00', ', with an offset that does not exist'],
    ['2024-02-29 10:00 EST-05:00', ''],
    ['2024-02-29T10:00 Europe/Berlin', ''],
    ['yesterday', ''],
  ] as const)
    t.throws(() => checkMoment('time', text, 'a day'), {
      code: 'INVALID_ARGUMENT',
      message: `time is ${JSON.stringify(text)}${reason}; allowed: a day`,
    })
  t.throws(() => checkMoment('time', undefined, 'a day'), { message: 'time is missing; allowed: a day' })
  t.throws(() => checkMoment('time', new Date(0), 'a day'), { message: 'time is a Date; allowed: a day' })
})

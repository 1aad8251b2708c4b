// Turns charges that were ten times too high into a batch of corrections. It reads the output of `sql --events --json`.
import { json } from 'node:stream/consumers'

const { rows, truncated } = (await json(process.stdin)) as {
  rows: { id: string; sequence: number; cents: number }[]
  truncated: boolean
}
if (truncated) throw new Error('Some wrong events are missing. Raise --limit, or select a shorter period.')

for (const { id, sequence, cents } of rows) {
  const data = { cents: Math.round(cents / 10) - cents, reason: `charge ${sequence} was ten times too high` }
  // This id names the wrong event, so no later run can correct it again.
  const commandId = `correct/${sequence}`
  console.log(JSON.stringify({ type: 'account', id, command: 'Correct', data, commandId }))
}

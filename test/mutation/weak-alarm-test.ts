// A deliberately weak test for command.system.ts. It runs on a thread, and checks only that an alarm fires.
import assert from 'node:assert'
import { isMainThread, Worker } from 'node:worker_threads'
import { Alarm } from '../../src/time/alarm.ts'

if (isMainThread) new Worker(import.meta.filename, { env: {}, execArgv: [] })
else {
  let hasFired = false
  new Alarm({ now: () => 0, after: (_ms, action) => action() }, () => (hasFired = true)).within(1)
  assert(hasFired)
}

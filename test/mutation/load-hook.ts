// Imported first in the processes and threads of a trial. It rewrites modules as they load, so no source file changes.
import { appendFileSync, readFileSync } from 'node:fs'
import { registerHooks, syncBuiltinESMExports } from 'node:module'
import threads from 'node:worker_threads'
import { createProbe } from './rewrite.ts'
import type { JournalEntry, TrialPlan } from './trial.ts'

// The URL names the plan, because a thread may have other environment variables.
const plan: TrialPlan = JSON.parse(readFileSync(new URL(import.meta.url).searchParams.get('plan'), 'utf8'))
const reported = new Set<string>()
const record = (entry: JournalEntry) => appendFileSync(plan.journal, `${JSON.stringify(entry)}\n`)

Object.assign(globalThis, {
  mutationProbe: createProbe(id => {
    if (!reported.has(id)) record({ reached: id })
    reported.add(id)
  }),
  mutationTestBegins(test: string) {
    reported.clear()
    record({ test, atMs: Date.now() })
  },
})

// A node starts its threads without NODE_OPTIONS.
threads.Worker = class extends threads.Worker {
  constructor(file, options = {}) {
    super(file, { ...options, execArgv: [...(options.execArgv ?? []), `--import=${import.meta.url}`] })
  }
}
syncBuiltinESMExports()

registerHooks({
  load(url, context, next) {
    const source = plan.sources[url]
    return source === undefined
      ? next(url, context)
      : { format: 'module-typescript', source, shortCircuit: true }
  },
})

// Imported first in every test process (see run-tests.ts). It halves the time that the process needs to start.
import { registerHooks } from 'node:module'
import { relative } from 'node:path'
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads'
import { recordTime } from './file-times.ts'
import { useQuickSource } from './quick-source.ts'
import { runsFromSource } from './test-files.ts'

// The tap runner also imports this file, and passes the option on to its children.
if (process.env['TAP_CHILD_ID'] !== undefined) {
  const program = relative('.', process.argv[1] ?? '').replaceAll('\\', '/')
  // A `.test.ts` or `.slow.ts` file with a process of its own starts its threads from `src`, as a checkout does. Threads inherit the choice.
  if (isMainThread) setEnvironmentData('hasBuiltThreads', !runsFromSource(program))
  useQuickSource({ hasBuiltThreads: getEnvironmentData('hasBuiltThreads') === true })
  omitProcessInfo()
  // tap enables source maps, but stripping types keeps all positions.
  process.setSourceMapsEnabled(false)
  if (isMainThread) recordTimeOnExit(program)
  // Processes that a test spawns must run without these hooks.
  const { NODE_OPTIONS = '' } = process.env
  const others = NODE_OPTIONS.replace(
    /"?--import=\S*\/(test\/support\/test-process\.ts|@tapjs\/processinfo\/\S*)"?/g,
    '',
  ).trim()
  if (others === '') delete process.env['NODE_OPTIONS']
  else process.env['NODE_OPTIONS'] = others
}

function recordTimeOnExit(file: string): void {
  const records = process.env['TIME_RECORDS']
  if (records !== undefined) process.once('exit', () => recordTime(records, file))
}

/** tap records which files each process loads, for coverage and for its `--changed`, which we do not use. */
function omitProcessInfo(): void {
  registerHooks({
    resolve: (specifier, context, next) =>
      specifier.endsWith('/@tapjs/processinfo/dist/esm/import.mjs')
        ? { url: 'data:text/javascript,', format: 'module', shortCircuit: true }
        : next(specifier, context),
  })
}

// Threads that load plugins share the parser that strips their types.
// Runs in its own process: it counts the threads that the process starts.
import t from 'tap'
import { shareTypeStripper, stripTypes } from '../../src/plugin/type-stripper.ts'

const threads: string[] = []
process.on('worker', worker => threads.push(worker.threadName ?? ''))

t.test('one thread strips the types for all, with everything in its place', async t => {
  const shares = [1, 2, 3].map(shareTypeStripper)
  for (const { types } of shares) {
    t.equal(
      stripTypes(types, 'interface A {}\nexport const a: A = {}'),
      '              \nexport const a    = {}',
    )
    t.equal(stripTypes(types, 'enum Unsupported { a }'), null, 'the thread that loads it says what is wrong')
    t.equal(stripTypes(types, 'export const b = 1'), 'export const b = 1', 'it goes on after that')
  }
  for (const { release } of shares) release()
  // Node tells of threads a turn later.
  await new Promise(resolve => setImmediate(resolve))
  t.strictSame(threads, ['glyn-types'])
})

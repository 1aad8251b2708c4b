// `status` names the machine where it is the cause, and only there.
import t from 'tap'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import { sources } from './some-sources.ts'

const textsOf = (changes): string[] => problemsOf(sources(changes)).map(({ text }) => text)

t.test('a busy machine is no problem of its own, but comes before the disk in the advice', async t => {
  const shortages = [{ of: 'cpu', text: 'too little CPU time', isContention: true }]
  const slowDisk = { sinceMs: 0, syncMs: 1300 }
  t.same(textsOf({ shortages }), [])
  t.match(textsOf({ shortages, slowDisk }), [
    /too little CPU time, so first raise the CPU limit.*check the disk/,
  ])
  t.notMatch(textsOf({ slowDisk }).join(), /CPU/)
})

t.test('the advice for a query follows the cause of its error, whatever the message says', async t => {
  const query = {
    name: 'sum',
    state: 'failed',
    reason: 'EMFILE: did not load within 5 ms',
    building: null,
    parked: 0,
    held: 0,
  }
  const shortages = [{ of: 'cpu', text: 'too little CPU time', isContention: true }]
  for (const [fault, advice] of [
    [undefined, /ms\. Correct its file;/],
    ['descriptors', /ms\. Raise the limit of open files.*; loading is retried/],
    ['timeout', /ms\. The node gets too little CPU time.*correct its file/],
    ['a cause of a later release', /ms\. Correct its file;/],
  ])
    t.match(textsOf({ shortages, queries: [{ ...query, fault }] }), [advice])
})

t.test('a route whose thread cannot start needs no fix', async t => {
  const problems = [{ name: 'home', text: 'its thread cannot start', isServed: false, fault: 'threads' }]
  t.match(textsOf({ web: { routes: [], problems } }), [/Raise the limit of threads.*; the node reloads it/])
})

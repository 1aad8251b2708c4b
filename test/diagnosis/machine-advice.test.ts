// `status` names the machine where it is the cause, and only there.
import t from 'tap'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import { machineFaultOf } from '../../src/machine/machine-faults.ts'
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

t.test('a file that the machine kept from loading needs no fix', async t => {
  t.match(textsOf({ pluginProblems: ['a.ts: EMFILE: too many open files'] }), [
    /raise the limit of open files.* and restart the node/,
  ])
  t.match(textsOf({ pluginProblems: ['a.ts: Unexpected token'] }), [/fix the file and restart the node/])
})

t.test('similar errors with other causes are not taken for faults of the machine', async t => {
  for (const text of [
    'ENOSPC: System limit for number of file watchers reached',
    'the document is owned by another user',
    'attempt to write a readonly database',
    'connect EAGAIN /data/control.sock',
    '53100: could not extend file: No space left on device',
    'it needs 600 MiB of memory, buffers included; allowed: 512',
  ])
    t.equal(machineFaultOf(text), undefined, text)
})

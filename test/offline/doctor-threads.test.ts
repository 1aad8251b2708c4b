// `doctor` suggests shared threads for an application with many files, and names the files that failed on one.
import t from 'tap'
import type { NodeStatus } from '../../src/api/node-api.ts'
import type { DoctorCheck } from '../../src/offline/doctor/doctor-check.ts'
import { checkThreads } from '../../src/offline/doctor/doctor-threads.ts'
import { checkNodeOptions } from '../../src/options/check-node-options.ts'
import { runCli } from '../support/memory-io.ts'

const handlers = (count: number): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`h${index}.js`, 'export default () => {}']))

async function threadsCheck(folder: string): Promise<DoctorCheck | undefined> {
  const { checks } = JSON.parse((await runCli(folder, ['doctor', '--json'])).out) as { checks: DoctorCheck[] }
  return checks.find(({ name }) => name === 'threads')
}

t.test('many files get the suggestion', async t => {
  t.match(await threadsCheck(t.testdir({ config: { handlers: handlers(20) } })), {
    state: 'warning',
    text: '20 files have a thread each, which takes about 300 MiB of memory',
    remedy: /--shared-threads 2/,
  })
})

t.test('few files do not', async t => {
  t.equal(await threadsCheck(t.testdir({ config: { handlers: handlers(19) } })), undefined)
})

t.test('the setting counts, unless the node is running without it', async t => {
  const folder = t.testdir({ config: { handlers: handlers(20), 'glyn.yaml': 'sharedThreads: 2\n' } })
  t.equal(await threadsCheck(folder), undefined)
  const options = { dataDirectory: '', configDirectory: `${folder}/config`, deep: false, sharesThreads: true }
  t.match(await checkThreads(options, { node: {} } as NodeStatus), [{ state: 'warning' }])
})

t.test('a file that runs alone after a failure is a warning', async t => {
  const check = (reason: string) => {
    const sharedThreads = { threads: 2, files: 30, alone: [{ file: '/a/b.ts', reason, detail: 'it threw' }] }
    const running = { node: { sharedThreads } } as unknown as NodeStatus
    return checkThreads({ dataDirectory: '', configDirectory: null, deep: false }, running)
  }
  t.match(await check('new'), [{ state: 'ok', text: '30 files on 2 shared threads, 1 alone' }])
  t.match(await check('failed'), [{ state: 'warning', text: /because of a failure: b\.ts \(it threw\)$/ }])
})

t.test('the number of shared threads is validated', async t => {
  for (const sharedThreads of [0, 1.5, 65])
    t.throws(() => checkNodeOptions({ sharedThreads }), /allowed: a whole number from 1 to 64/)
})

// An error is classified by its codes and its causes, and the class survives threads and the network.

import { spawnSync } from 'node:child_process'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { fromErrorBody, GlynError, toErrorBody } from '../../../src/core/errors.ts'
import { faultOf } from '../../../src/core/failures/faults.ts'
import { toError, toErrorText } from '../../../src/plugin/error-text.ts'
import { fromErrorMessage, toErrorMessage } from '../../../src/store/sqlite/sqlite-errors.ts'
import { needsLinux } from '../../support/platforms.ts'

const systemError = (code, syscall = 'open') => Object.assign(new Error('a neutral text'), { code, syscall })

t.test('a code names the fault, at any depth', async t => {
  for (const [error, fault] of [
    [systemError('EMFILE'), 'descriptors'],
    [systemError('EDQUOT', 'write'), 'space'],
    [systemError('EROFS'), 'readOnly'],
    [systemError('EAGAIN', 'spawn node'), 'threads'],
    [Object.assign(new Error('EAGAIN'), { code: 'ERR_WORKER_INIT_FAILED' }), 'threads'],
    [new Sqlite.SqliteError('a neutral text', 'SQLITE_NOMEM'), 'memory'],
    [
      new TypeError('fetch failed', { cause: new AggregateError([systemError('ENFILE', 'connect')]) }),
      'descriptors',
    ],
    [new GlynError('UNAVAILABLE', 'outer', { cause: systemError('EMFILE'), fault: 'archive' }), 'archive'],
  ])
    t.equal(faultOf(error), fault)
})

t.test('similar errors, and whatever an application may throw, have no fault', async t => {
  const endless = {
    get cause() {
      return Object.create(endless)
    },
  }
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  for (const error of [
    systemError('ENOSPC', 'watch'),
    systemError('EAGAIN', 'connect'),
    new Error('EMFILE: too many open files.'),
    new Error('EAGAIN'),
    Object.assign(new Error('of another service'), { code: 'ENOSPC', fault: 'space' }),
    'ENOSPC',
    null,
    endless,
    proxy,
  ])
    t.equal(faultOf(error), undefined)
})

t.test(
  'the errors of Node.js without a free descriptor are recognised',
  needsLinux('the limit of open files'),
  async t => {
    const program = `
    import { faultOf } from ${JSON.stringify(import.meta.resolve('../../../src/core/failures/faults.ts'))}
    const [fs, os] = ['fs', 'os'].map(process.getBuiltinModule)
    const caught = action => { try { action() } catch (error) { return faultOf(error) } }
    const fill = () => { for (;;) fs.openSync('/dev/null') }
    fs.writeSync(1, [caught(fill), caught(os.networkInterfaces), await import('zod').catch(faultOf)].join())`
    const command = 'ulimit -n 64 && exec "$0" --input-type=module -e "$1"'
    const { stdout } = spawnSync('sh', ['-c', command, process.execPath, program], {
      cwd: import.meta.dirname,
    })
    t.equal(String(stdout), 'descriptors,descriptors,descriptors')
  },
)

t.test('the fault survives each way between threads and nodes', async t => {
  const error = new GlynError('EVENT_STORE_ERROR', 'a neutral text', { cause: systemError('EROFS') })
  const sent = value => JSON.parse(JSON.stringify(value))
  t.equal(faultOf(fromErrorBody(sent(toErrorBody(error)))), 'readOnly')
  t.equal(faultOf(fromErrorBody(sent(toErrorBody(error)))), 'readOnly')
  t.equal(faultOf(toError(sent(toErrorText(error)))), 'readOnly')
  t.equal(faultOf(fromErrorMessage(sent(toErrorMessage(error)))), 'readOnly')
})

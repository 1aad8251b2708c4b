// Each fault of the machine meets a real node in each phase of its life. The node keeps running or exits with a documented
// code, names the cause and its remedy, blames no code, prints no stack, loses nothing, and resumes when the cause ends.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { verifyBackup } from '../../src/features/backup/save-backup.ts'
import { ordinaryUser } from '../support/as-ordinary-user.ts'
import { whyNoMount } from '../support/small-disk.ts'
import { createService, type Service } from './notes-service.ts'
import { asUser, type Needs, type Running, whyNoMachine } from './test-machine.ts'

t.setTimeout(1_200_000)
// The rows mostly wait.
t.jobs = 4

type Step = (service: Service, subject: Running) => unknown

interface Cell {
  /**
   * - `works`: the phase completes under the condition.
   * - `reports`: the node keeps running, and both its log and `status` name the cause.
   * - `waits`: the start logs the cause, and continues when it ends.
   * - Otherwise the node, or the backup, names the cause and ends with this code or signal.
   */
  readonly outcome: 'works' | 'reports' | 'waits' | 'SIGKILL' | number
  /** These replace the steps of the row. */
  readonly impose?: Step
  readonly lift?: Step
  /** Brings about the outcome, if the phase alone does not. */
  readonly provoke?: Step
  /** Further checks, while the condition lasts. */
  readonly check?: Step
  readonly query?: Parameters<Service['changeQuery']>[0]
  /** The condition begins in the middle of the phase, and not before it. */
  readonly isMidway?: boolean
}

/** A string in place of a cell says why it does not apply. */
interface Row extends Needs, Record<keyof typeof phases, Cell | string> {
  readonly flags?: string
  /** The cause and the remedy. */
  readonly says?: RegExp
  readonly impose: Step
  readonly lift?: Step
}

const mib = 1024 ** 2
const works: Cell = { outcome: 'works' }
const worksMidway: Cell = { outcome: 'works', isMidway: true }
const limitFiles = (s: Service, count: number) =>
  s.sh(`${asUser} prlimit --pid ${s.node.child.pid} --nofile=${count}:`)
const limitMemory =
  (mb: number): Step =>
  s => {
    s.setGroup('memory.swappiness', 0)
    s.setGroup('memory.limit_in_bytes', mb * mib)
  }
/** Puts another volume under the backups, which leaves the node's own volume alone. */
const backupOn = (outcome: number, options: string, prepare = ''): Cell => ({
  outcome,
  impose: s => s.sh(`mount -t tmpfs -o ${options} glyn-test backups; ${prepare}`),
  lift: s => s.sh('umount backups'),
})
/** Leaves only the threads that Node.js itself needs. With fewer, it aborts or hangs before any of our code runs. */
const leaveThreadsOfNodeJs =
  (spare: number): Step =>
  async s => {
    const count = await s.sh(
      `env -i ./node -e "fs.readdir('/proc/self/task', (_, all) => console.log(all.length))"`,
    )
    s.setGroup('pids.max', Number(s.readGroup('pids.current')) + Number(count) + spare)
  }

const table: Record<string, Row> = {
  'a pause of 15 s': {
    async impose(s, subject) {
      for (const { child } of [subject, s.node]) child.kill('SIGSTOP')
      await sleep(15_000)
      for (const { child } of [subject, s.node]) child.kill('SIGCONT')
    },
    load: worksMidway,
    rebuild: worksMidway,
    backup: worksMidway,
    stopping: worksMidway,
    starting: worksMidway,
  },
  'too little CPU time': {
    controller: 'cpu',
    says: /too little CPU time.*raise the CPU limit/i,
    impose: s => s.setGroup('cpu.cfs_quota_us', 15_000),
    lift: s => s.setGroup('cpu.cfs_quota_us', -1),
    load: { outcome: 'reports', impose: s => s.setGroup('cpu.cfs_quota_us', 2000) },
    rebuild: works,
    backup: works,
    stopping: works,
    starting: works,
  },
  'no file descriptors': {
    flags:
      '--http 127.0.0.1:0 --web 127.0.0.1:0 --listen 127.0.0.1:0,ws://127.0.0.1:0 --secret-file swarm.key',
    says: /(too few file descriptors|EMFILE|too many open files).*raise the limit of open files/is,
    impose: s => limitFiles(s, 3),
    lift: s => (s.node.end === undefined ? limitFiles(s, 1024) : undefined),
    load: { outcome: 'reports' },
    rebuild: {
      outcome: 'reports',
      isMidway: true,
      // Otherwise it would depend on timing whether a scan of the folder meets the limit.
      async provoke(s) {
        await s.sh('touch config/queries/notes.js')
        for (const failure of [/polling it/, /its new version is stalled/])
          await s.until(async () => failure.test(await s.problems()), `status matches ${failure}`)
      },
      async lift(s) {
        await limitFiles(s, 1024)
        await s.until(async () => !/polling it/.test(await sleep(100).then(s.problems)), 'watching resumes')
      },
    },
    backup: { outcome: 'works', impose: crowdEveryListener },
    stopping: works,
    starting: { outcome: 6, impose: s => (s.through = 'prlimit --nofile=28') },
  },
  'a full disk': {
    volume: 'tmpfs',
    says: /(disk is full|waiting for disk space).*free some (disk )?space/is,
    impose: s => s.sh('! cat /dev/zero > volume/filler'),
    lift: s => s.sh('rm volume/filler'),
    load: { outcome: 6 },
    rebuild: {
      outcome: 'reports',
      impose: s => s.sh(`fallocate -l $(($(stat -f -c '%a * %S' volume) - ${16 * mib})) volume/filler`),
      query: {
        handle: `if (id === 'n1') for (let n = 0; n < 20; n += 1) db.exec('insert into ballast values (zeroblob(1e6))')`,
      },
      async check(s) {
        await s.until(
          () => !readdirSync(s.path('volume/data/queries')).some(name => name.includes('.next.')),
          'the space is freed',
        )
        await s.add()
        assert.equal((await s.ask('all')).version, 0, 'the old version answers')
      },
    },
    backup: backupOn(6, 'size=4k', 'mkdir -m 777 backups/daily; echo > backups/filler'),
    stopping: works,
    starting: { outcome: 'waits' },
  },
  'files that root has created': {
    says: /is owned by another OS user \(uid 0.*chown/s,
    impose: s => s.sh('chown -R 0 volume'),
    lift: s => s.sh(`chown -R ${ordinaryUser} volume`),
    load: 'a node has opened its files by then, and the system checks the owner only when a file is opened',
    rebuild: { outcome: 'reports', impose: s => s.sh('touch volume/data/queries/notes.next.db') },
    backup: backupOn(2, 'size=1m', 'mkdir -m 700 backups/daily'),
    stopping: { outcome: 'works', impose: s => s.sh('chown -R 0 volume/data/*') },
    starting: {
      outcome: 6,
      // A start as root leaves single files behind.
      async check(s) {
        for (const file of ['lock', 'glyn.db', 'identity.key']) {
          await s.sh(`chown -R ${ordinaryUser} volume; chown 0 volume/data/${file}`)
          s.launch()
          await assertEnd(s, s.node, file === 'identity.key' ? 2 : 6)
          assert.match(s.node.output, new RegExp(`${file} is owned by another OS user.*chown`))
        }
      },
    },
  },
  'a read-only volume': {
    volume: 'ext4',
    says: /the volume is read-only.*mount it writable/is,
    // This is what the kernel does after an error of the disk.
    impose: s => s.sh('mount -o remount,abort volume'),
    async lift(s) {
      s.node.child.kill('SIGKILL')
      await s.until(
        async () => s.node.end !== undefined && (await s.sh('umount volume || echo busy')) === '',
        'it is unmounted',
      )
      await s.sh('mount -o loop,errors=remount-ro image volume')
    },
    load: { outcome: 6 },
    rebuild: {
      outcome: 6,
      isMidway: true,
      async provoke(s) {
        await s.until(
          () => /query notes: .*volume is read-only|the store failed/.test(s.node.output),
          'a write fails',
        )
        await assert.rejects(s.add())
      },
    },
    backup: backupOn(2, 'size=1m', 'mkdir -m 777 backups/daily; mount -o remount,ro backups'),
    stopping: works,
    starting: { outcome: 6 },
  },
  'a vanished volume': {
    volume: 'tmpfs',
    says: /volume may not be mounted.*mount the volume again/is,
    impose: s => s.sh('mount --move volume detached'),
    lift: s => s.sh('mount --move detached volume'),
    load: { outcome: 6 },
    rebuild: { outcome: 6, isMidway: true },
    backup: backupOn(2, 'size=1m,mode=755'),
    stopping: worksMidway,
    starting: { outcome: 6 },
  },
  "a container's memory limit": {
    controller: 'memory',
    says: /too little memory.*raise the memory limit/i,
    impose: limitMemory(512),
    lift: s => s.setGroup('memory.limit_in_bytes', -1),
    load: {
      outcome: 'SIGKILL',
      async impose(s) {
        limitMemory(512)(s, s.node)
        await s.until(async () => {
          const usedMb = Number(/^total_rss (\d+)/m.exec(s.readGroup('memory.stat'))[1]) / mib
          await s.add({ hoardMb: usedMb < 464 ? 8 : 0 })
          return /too little memory/.test(await s.problems())
        }, 'status warns before the kill')
        await assert.rejects(s.add({ hoardMb: 500 }))
      },
    },
    rebuild: {
      outcome: 'works',
      async impose(s) {
        for (let count = 0; count < 8; count += 1) await s.add({ events: 1000 })
        limitMemory(512)(s, s.node)
      },
      query: {
        handle: `if (id === 'n1') for (let n = 0; n < 75; n += 1) db.exec('insert into ballast values (zeroblob(1e6))')`,
      },
      check: async s =>
        assert.equal(await s.ask('cacheKb'), (512 / 4) * 1024, 'a build gets a quarter of the limit'),
    },
    backup: works,
    stopping: works,
    starting: { outcome: 'SIGKILL', impose: limitMemory(80) },
  },
  'no threads': {
    controller: 'pids',
    says: /allows no more threads.*raise the limit of threads/i,
    impose: s => s.setGroup('pids.max', 1),
    lift: s => s.setGroup('pids.max', 'max'),
    load: {
      outcome: 'works',
      // The first checkpoint of the store would start a thread.
      async check(s) {
        const text = 'x'.repeat(900_000)
        while (Number(await s.sh('stat -c %s volume/data/glyn.db')) < 30 * mib)
          await s.add({ events: 2, text })
      },
    },
    rebuild: { outcome: 'reports' },
    backup: { outcome: 'works', impose: leaveThreadsOfNodeJs(2) },
    stopping: works,
    starting: { outcome: 4, impose: leaveThreadsOfNodeJs(0) },
  },
}

/** Connects more clients to each listener than the limit allows. Those of the last one stay until the node closes them. */
async function crowdEveryListener(s: Service): Promise<void> {
  const openFiles = () => readdirSync(`/proc/${s.node.child.pid}/fd`).length
  const before = openFiles()
  const limit = before + 70
  await limitFiles(s, limit)
  // The node reads its limit at most once a second.
  await sleep(1100)
  const { addresses, http, web } = JSON.parse(/^.*"event":"ready".*$/m.exec(s.node.output)[0])
  const ports = [...addresses, web, http].map(address => Number(/(?:\/tcp\/|:)(\d+)/.exec(address)[1]))
  assert.equal(ports.length, 4)
  const targets = [
    { path: s.path('volume/data/control.sock') },
    ...ports.map(port => ({ host: '127.0.0.1', port })),
  ]
  for (const target of targets) {
    const clients = Array.from({ length: 95 }, () =>
      connect(target)
        .on('error', () => {})
        .resume()
        .unref(),
    )
    await s.until(() => clients.some(client => client.closed), 'a client is refused')
    assert.match(await s.problems(), /refuses new connections. Raise the limit of open files/)
    assert.ok(openFiles() < limit - 5, `${JSON.stringify(target)} leaves descriptors free`)
    if (target === targets.at(-1)) return
    for (const client of clients) client.destroy()
    await s.until(() => openFiles() < before + 10, 'the clients have gone')
  }
}

interface Trial {
  readonly cell: Cell
  impose(subject?: Running): unknown
  /** Waits for the outcome of the cell. `complete` is what `works` means in the phase. */
  expect(subject: Running, complete: () => unknown): Promise<void>
}

async function assertEnd(s: Service, subject: Running, end: Running['end']): Promise<void> {
  await s.until(() => subject.end !== undefined, `it ends with ${end}`)
  assert.equal(subject.end, end, subject.output)
}

async function begin(s: Service, { cell, impose }: Trial, action: () => unknown): Promise<void> {
  if (cell.isMidway) return await s.whileHeld(action, impose)
  await impose()
  await action()
}

/** In this order, the cells of a row share their nodes. */
const phases = {
  async load(s: Service, trial: Trial) {
    let isOver = false
    const failures: unknown[] = []
    const writing = (async () => {
      for (; !isOver && s.node.end === undefined; await sleep(20))
        await s.add().catch(error => failures.push(error))
    })()
    try {
      await begin(s, trial, () => {})
      await trial.expect(s.node, s.add)
    } finally {
      isOver = true
    }
    await writing
    if (s.node.end === undefined) assert.deepEqual(failures, [])
  },
  async rebuild(s: Service, trial: Trial) {
    await begin(s, trial, () => s.changeQuery(trial.cell.query))
    await trial.expect(s.node, s.assertWorks)
  },
  async backup(s: Service, { cell, impose, expect }: Trial) {
    const files = () =>
      readdirSync(s.path('backups'), { recursive: true }).filter(
        name => name !== 'daily' && name !== 'filler',
      )
    if (!cell.isMidway) await impose()
    const backup = s.run('backup backups/daily/notes.backup --data-dir volume/data')
    if (cell.isMidway) {
      await s.until(() => files().length > 0, 'the backup has begun')
      await impose(backup)
    }
    await expect(backup, () => assertEnd(s, backup, 0))
    if (backup.end === 0) await verifyBackup(s.path('backups/daily/notes.backup'))
    else assert.deepEqual(files(), [])
  },
  async stopping(s: Service, { cell, impose, expect }: Trial) {
    const stop = () => s.node.child.kill('SIGTERM')
    if (cell.isMidway)
      await s.whileHeld(s.add, async () => {
        stop()
        await s.until(() => s.node.output.includes('node: stopping'), 'it is stopping')
        await impose()
      })
    else await begin(s, { cell, impose, expect }, stop)
    await expect(s.node, () => assertEnd(s, s.node, 0))
  },
  async starting(s: Service, trial: Trial) {
    await begin(s, trial, s.launch)
    s.through = ''
    await trial.expect(s.node, s.assertWorks)
  },
}

const stackOrBlame =
  /(\n|\\n) +at |(correct|fix) (the|its) (file|code)|did not return|because of onError|a bug in/i

async function runCell(s: Service, row: Row, phase: keyof typeof phases, cell: Cell): Promise<void> {
  const { outcome } = cell
  const { node } = s
  const logged = node.output.length
  await phases[phase](s, {
    cell,
    impose: (subject = s.node) => (cell.impose ?? row.impose)(s, subject),
    async expect(subject, complete) {
      const output = () => subject.output.slice(subject === node ? logged : 0)
      await cell.provoke?.(s, subject)
      if (outcome === 'reports') {
        await s.until(async () => row.says.test(await sleep(100).then(s.problems)), 'status names the cause')
        assert.doesNotMatch(await s.problems(), stackOrBlame)
      }
      if (outcome === 'works') await complete()
      else if (outcome === 'reports' || outcome === 'waits') {
        await s.until(() => row.says.test(output()) || subject.end !== undefined, 'the log names the cause')
        assert.equal(subject.end, undefined, output())
      } else await assertEnd(s, subject, outcome)
      if (outcome !== 'works') assert.match(output(), row.says)
      await cell.check?.(s, subject)
      assert.doesNotMatch(output(), stackOrBlame)
    },
  })
  await (cell.lift ?? row.lift)?.(s, s.node)
  // The next cell starts the node, and finds what a stop has lost.
  if (phase !== 'stopping') await s.assertWorks()
}

const cache = t.testdir()
for (const [condition, row] of Object.entries(table))
  t.test(condition, { skip: whyNoMount() || whyNoMachine(row), timeout: 900_000 }, async t => {
    const service = await createService(t, row, cache)
    await service.assertWorks()
    for (const phase of Object.keys(phases)) {
      const cell = row[phase]
      if (typeof cell === 'string') t.comment(`${phase} does not apply: ${cell}`)
      else if (!(await t.resolves(runCell(service, row, phase, cell), `${phase}: ${cell.outcome}`))) return
    }
  })

const whyNoStrace = spawnSync('strace', ['true']).status !== 0 && 'strace cannot run'

t.test(
  'after a failed sync of the log, the node exits with 6 and does not sync it again',
  { skip: whyNoMount() || whyNoStrace, timeout: 900_000 },
  async t => {
    const s = await createService(t, {}, cache)
    await s.assertWorks()
    const files = '-P /mnt/volume/data/glyn.db -P /mnt/volume/data/glyn.db-wal'
    const tracing = s.sh(
      `strace -f -p ${s.node.child.pid} ${files} -o syncs -e fsync,fdatasync -e inject=fsync,fdatasync:error=EIO`,
    )
    await s.until(
      () =>
        s.add().then(
          () => false,
          () => true,
        ),
      'a command fails',
    )
    await assertEnd(s, s.node, 6)
    await tracing
    t.equal(readFileSync(s.path('syncs'), 'utf8').match(/sync\(/g).length, 1)
    await s.assertWorks()
  },
)

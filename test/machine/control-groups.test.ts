// The limits of cgroups are read as the kernel's manual describes them. The files are imitated.
import t from 'tap'
import { countThrottles, readMemoryLimits } from '../../src/machine/control-groups.ts'
import { measureMemory } from '../../src/machine/watch-machine.ts'

const mib = (count: number) => count * 2 ** 20
const [own, parent] = ['/apps.slice/glyn.service', '/apps.slice']

/** Both groups use 500 MiB and have no limit, unless `files` says otherwise. */
function readerOf(files: Record<string, string | number>, group = own) {
  const defaults = { max: 'max', high: 'max', current: mib(500), stat: `anon ${mib(500)}` }
  const all = Object.fromEntries(
    [own, parent, ''].flatMap(path =>
      Object.entries(defaults).map(([name, text]) => [`${path}/memory.${name}`, text]),
    ),
  )
  Object.assign(all, files)
  return (path: string) =>
    path === '/proc/self/cgroup' ? `0::${group}\n` : `${all[path.replace('/sys/fs/cgroup', '')] ?? ''}\n`
}

const warningOf = (files, group?: string) => measureMemory(readMemoryLimits(readerOf(files, group)))[0]?.text

t.test('only memory.max kills', async t => {
  t.equal(warningOf({}), undefined)
  t.match(
    warningOf({ [`${own}/memory.max`]: mib(512) }),
    /500 MiB in use, and the kernel kills it at 512 MiB$/,
  )
  t.match(
    warningOf({ [`${own}/memory.high`]: mib(512), [`${own}/memory.max`]: mib(2048) }),
    /slows it down above 512 MiB/,
  )
  t.match(
    warningOf({ [`${own}/memory.high`]: mib(400), [`${parent}/memory.max`]: mib(512) }),
    /kills it at 512 MiB/,
  )
})

t.test("a parent's limit is compared with what the whole parent uses", async t => {
  const files = { [`${own}/memory.current`]: mib(100), [`${parent}/memory.max`]: mib(512) }
  t.match(
    warningOf(files),
    /500 MiB in use by the control group \/apps.slice, and the kernel kills it at 512 MiB/,
  )
  t.equal(warningOf({ ...files, [`${parent}/memory.current`]: mib(200) }), undefined)
})

t.test('sockets and tmpfs count, and caches do not', async t => {
  const withStat = (stat: string) =>
    warningOf({ [`${own}/memory.max`]: mib(512), [`${own}/memory.stat`]: stat })
  t.match(
    withStat(`anon ${mib(300)}\nfile ${mib(100)}\nsock ${mib(100)}\nshmem ${mib(100)}`),
    /500 MiB in use/,
  )
  t.equal(withStat(`anon ${mib(400)}\nfile_mapped 0\nfile ${mib(100)}`), undefined)
  t.equal(withStat(`anon ${mib(400)}\nslab_reclaimable ${mib(100)}`), undefined)
})

t.test('a container sees its own group as the root, and a process outside sees none', async t => {
  t.match(warningOf({ '/memory.max': mib(512) }, '/'), /in use, and the kernel kills it at 512 MiB/)
  t.equal(warningOf({ '/memory.max': mib(512) }, '/../other'), undefined)
})

t.test("the throttling by a parent's CPU limit counts", async t => {
  t.equal(
    countThrottles(
      readerOf({
        [`${own}/cpu.stat`]: 'nr_throttled 0',
        [`${parent}/cpu.stat`]: 'nr_periods 9\nnr_throttled 7',
      }),
    ),
    7,
  )
})

t.test('version 1 has a folder for each controller, and Node.js reports its memory limit', async t => {
  const files = {
    '/proc/self/cgroup': '5:cpu,cpuacct:/glyn\n4:memory:/glyn\n0::/\n',
    '/sys/fs/cgroup/cpu/glyn/cpu.stat': 'nr_throttled 7',
    '/sys/fs/cgroup/memory/glyn/memory.stat': `rss 1\ntotal_rss ${mib(500)}`,
  }
  const read = (path: string) => files[path] ?? ''
  t.capture(process, 'constrainedMemory', () => mib(512))
  t.equal(countThrottles(read), 7)
  t.strictSame(readMemoryLimits(read), [{ limitBytes: mib(512), usedBytes: mib(500), effect: 'kills' }])
})

// docs/tutorial.md, from top to bottom, as somebody follows it: its files are written, its commands run, with the installed package.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import { eventually } from '../e2e/real-node.ts'
import { freePort } from '../support/postgres-server.ts'
import { root, snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

interface Running {
  readonly child: ChildProcess
  output(): string
  stop(): Promise<void>
}

/** `folder`: an empty one. `tarball`: the packed package. `bin`: the folder of the Node.js that everything runs on. */
export async function runTutorial(
  t: Test,
  { folder, tarball, bin }: { readonly folder: string; readonly tarball: string; readonly bin: string },
): Promise<void> {
  const port = await freePort()
  const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly devDependencies: Readonly<Record<string, string>>
  }
  const adapt = (text: string): string =>
    text
      .replace(/\S+\.tgz/, tarball)
      .replace(
        /(typescript|@types\/node)$|(typescript|@types\/node)(?= )/g,
        name => `${name}@${devDependencies[name]}`,
      )
      .replaceAll('3000', String(port))
  const env = {
    ...process.env,
    PATH: `${bin}${delimiter}${process.env['PATH']}`,
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_fund: 'false',
  }
  let cwd = folder
  let node: Running | undefined
  t.teardown(() => node?.stop())

  const runOnce = (line: string): Promise<{ readonly stdout: string; readonly stderr: string }> =>
    promisify(execFile)(...withoutTapHooks('sh', ['-c', line]), { cwd, env, timeout: 300_000 })
  /** Files that were just saved are loaded a moment later. */
  async function succeed(line: string): Promise<string> {
    if (!line.startsWith('npx glyn-node')) {
      const { stdout, stderr } = await runOnce(line)
      if (line.startsWith('npm install')) t.notMatch(stderr, /npm warn/i, `${line} warns of nothing`)
      return stdout
    }
    let stdout = ''
    await eventually(async () => {
      stdout = (await runOnce(line)).stdout
      return true
    }, line)
    return stdout
  }
  async function begin(line: string, ready: string): Promise<Running> {
    const child = spawn(...withoutTapHooks('sh', ['-c', `exec env ${line}`]), { cwd, env })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', chunk => (output += String(chunk)))
    const ended = new Promise<void>(resolve => child.once('exit', () => resolve()))
    const running = {
      child,
      output: () => output,
      async stop() {
        child.kill('SIGTERM')
        await ended
      },
    }
    await until(running, ready)
    return running
  }

  const server = (): string => join(cwd, 'server.ts')
  for (const { language, file, text } of snippetsOf('docs/tutorial.md')) {
    if (file !== null) {
      mkdirSync(dirname(join(cwd, file)), { recursive: true })
      writeFileSync(join(cwd, file), adapt(text))
      continue
    }
    if (text.startsWith('// part of ')) continue
    t.match(language, /^(sh|console)$/)
    // test/e2e/page-examples.edge.ts compares the output that `console` blocks show.
    const lines = language === 'console' ? (text.match(/(?<=^\$ ).+/gm) ?? []) : text.trim().split('\n')
    for (const line of lines) {
      if (line.startsWith('cd ')) cwd = join(cwd, line.slice(3))
      else if (line.endsWith('glyn-node dev')) {
        await node?.stop()
        node = await begin(line.replace('npx ', `${join(cwd, 'node_modules', '.bin')}/`), 'ready')
      } else if (line === 'npm run web') {
        // What the script says: npm would not hand on the signal that ends it.
        const server = await begin('node server.ts', 'http://')
        t.teardown(() => server.stop())
        await usePage(t, `http://localhost:${port}`)
      } else {
        const out = await succeed(adapt(line))
        t.pass(line)
        if (line.startsWith('cp ')) writeFileSync(server(), adapt(readFileSync(server(), 'utf8')))
        if (line === 'npm test') t.notMatch(out, /^\S* ?tests 0$/m, 'there are tests')
        if (line.includes('JoinLibrary'))
          await t.rejects(runOnce(line.replace('member ann', 'member bob')), { code: 3, stdout: /claimed/ })
        if (line.endsWith('query shelf all'))
          await eventually(async () => /dune-1 +Dune +ann/.test((await runOnce(line)).stdout), 'ann has Dune')
      }
    }
  }
  if (node === undefined) throw new Error('no node was started')
  await until(node, 'To ann@example.org: please return emma-1.')
}

async function until({ child, output }: Running, text: string): Promise<void> {
  await eventually(async () => {
    if (output().includes(text) || child.exitCode !== null) return true
    throw new Error(output())
  }, text)
  if (child.exitCode !== null) throw new Error(`it ended with ${child.exitCode}: ${output()}`)
}

async function usePage(t: Test, address: string): Promise<void> {
  t.match(await (await fetch(address)).text(), /Dune .*ann has it/)
  const post = async (path: string, fields: Record<string, string>): Promise<string> =>
    await (await fetch(`${address}${path}`, { method: 'POST', body: new URLSearchParams(fields) })).text()
  t.match(await post('/return', { book: 'dune-1' }), /Dune [^/]*placeholder="member"/)
  t.match(await post('/lend', { book: 'dune-1', member: '<b>bob</b>' }), /&#60;b&#62;bob&#60;\/b&#62; has it/)
  t.match(await post('/lend', { book: 'dune-1', member: 'cyd' }), /<p>.*bob.* has it<\/p>/)
}

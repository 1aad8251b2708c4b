// Records the commands of a test with their real output. Set MANUAL_TRANSCRIPTS to a folder to get one file for each cluster.
import { writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Test } from 'tap'
import type { Project } from './project.ts'

interface Entry {
  readonly prompt: string
  readonly output: string
}

export function transcribe(t: Test, machines: readonly (Project & { readonly name: string })[]): void {
  const folder = process.env['MANUAL_TRANSCRIPTS']
  if (folder === undefined) return
  const file = join(folder, `${basename(process.argv[1] ?? '', '.system.ts')}.txt`)
  const entries: Entry[] = []
  function record(prompt: string, output = ''): void {
    // Of a command that is polled, only the last result is kept.
    if (entries.at(-1)?.prompt === prompt) entries.pop()
    entries.push({ prompt, output })
  }
  t.beforeEach(({ name }) => record(`\n## ${name}\n`))
  t.teardown(() => writeFileSync(file, entries.map(({ prompt, output }) => `${prompt}\n${output}`).join('')))

  for (const machine of machines) {
    const { name, adapt, run, save, start } = machine
    machine.run = async (command, timeoutMs) => {
      const result = await run(command, timeoutMs)
      const ending = result.code === 0 ? '' : `[exit code ${result.code}]\n`
      record(`${name}$ ${adapt(command)}`, `${result.output.replace(/(?<=[^\n])$/, '\n')}${ending}`)
      return result
    }
    machine.save = (path, text) => {
      save(path, text)
      record(`[${name}: saved ${path}]`)
    }
    machine.start = async command => {
      const node = await start(command)
      record(`${name}$ ${adapt(command)} &`, node.stdout().match(/^ready.*\n/m)?.[0])
      const { stop } = node
      node.stop = async (signal = 'SIGINT') => {
        if (node.isRunning()) record(`[${name}: sent ${signal} to the node]`)
        return await stop(signal)
      }
      return node
    }
  }
}

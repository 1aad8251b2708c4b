// Generates the table in docs/settings.md from the option table. `npm run settings` writes it.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { toFileKey } from '../src/cli/settings.ts'
import { variableOf } from '../src/cli/variables.ts'
import { nodeFlags } from '../src/options/node-settings.ts'

const page = join(import.meta.dirname, '..', 'docs', 'settings.md')
const table = /(?<=<!-- `npm run settings` writes this table -->\n).*?(?=\n\n|\n$)/s

/** Matches settings with a range. For the others, the description and the node's error messages say what is allowed. */
const limited = /^(?:an? (?:whole |odd )?number from |a time of )/

/** Returns the page with an up-to-date table. */
export function settingsPage(): string {
  const rows = nodeFlags.flatMap(({ name, description, value: setting }) => {
    if (setting === undefined) return []
    const [, text = description, value = ''] = /^(.*) \(default: (.*)\)$/.exec(description) ?? []
    const names = [`--${name}`, variableOf(name), toFileKey(name)].map(one => `\`${one}\``)
    const about = text.replace(/^required, .*?: /, '')
    const { allowed } = setting
    const limits = limited.test(allowed) ? ` (${allowed.replace(limited, '').replace(/: .*/, '')})` : ''
    return [[...names, name === 'topic' ? 'required' : value && `\`${value}\``, `${about}${limits}`]]
  })
  const head = [['flag', 'variable', 'in `glyn.yaml`', 'default', 'is'], Array(5).fill('---')]
  const lines = [...head, ...rows].map(cells => `| ${cells.join(' | ')} |`)
  return readFileSync(page, 'utf8').replace(table, () => lines.join('\n'))
}

if (import.meta.main) writeFileSync(page, settingsPage())

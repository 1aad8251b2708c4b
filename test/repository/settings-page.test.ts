// The generated pages, docs/reference/settings.md and docs/reference/cli-reference.md, match the code.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { commandsPage } from '../../tools/commands-page.ts'
import { settingsPage } from '../../tools/settings-page.ts'
import { root } from '../support/snippets.ts'

t.test('the page of settings is current; `npm run settings` writes it', async t => {
  const page = readFileSync(join(root, 'docs/reference/settings.md'), 'utf8')
  t.equal(page, settingsPage())
  t.match(page, '| `--data-dir` | `GLYN_DATA_DIR` | `dataDir` | `./data` |')
})

t.test('the command reference is current; `npm run settings` writes it', async t => {
  const page = readFileSync(join(root, 'docs/reference/cli-reference.md'), 'utf8')
  t.equal(page, await commandsPage())
  t.match(page, /^#### queries retry\n\n.+\n\n```text\nglyn-node queries retry [^`]*--all +retry everything/m)
  t.match(page, 'glyn-node delete <type> <id> [--yes] [--json] [connection]\n')
  t.match(page, 'WARNING: THIS LOSES DATA.')
})

// Follows the page about commands.
import t from 'tap'
import { createGuideProject, followGuide } from './support/guide.ts'
import { stepsOf } from './support/page.ts'

t.setTimeout(900_000)

t.test('docs/build/commands.md', async t => followGuide(t, await createGuideProject(t), stepsOf(t.name)))

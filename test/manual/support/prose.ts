// Takes the commands that a page gives in a sentence instead of a code block.
import type { Test } from 'tap'
import { readDocument } from '../../support/anchors.ts'
import { createGuideProject } from './guide.ts'
import type { Project } from './project.ts'

/** Returns the command, and throws unless the page quotes it. */
export function quotedIn(page: string, command: string): string {
  if (!readDocument(page).includes(`\`${command}\``))
    throw new Error(`${page} does not quote \`${command}\`.`)
  return command
}

/** Creates the starting point of a page that begins "in a project with the bank example". `init` copies the same files. */
export async function createBankProject(t: Test, page: string): Promise<Project> {
  quotedIn(page, 'npx glyn-node init')
  return await createGuideProject(t)
}

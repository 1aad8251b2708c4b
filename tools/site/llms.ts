// The manual as plain Markdown for coding assistants, in the format of https://llmstxt.org.
import { contentsPath, parseContents } from './contents.ts'

/** Returns llms.txt, llms-full.txt and the Markdown of each page, by their paths in the site. */
export function llmsFiles(pages: ReadonlyMap<string, string>, base: string): Map<string, string> {
  const textOf = (path: string): string => {
    const text = pages.get(path.replace(/^\.\//, ''))
    if (text === undefined) throw new Error(`The site has no page ${path}.`)
    return text
  }
  const [title, summary = ''] = textOf('index.md').split('\n\n')
  const sections = parseContents(textOf(contentsPath))
  const lists = sections.map(({ title, entries }) => {
    const lines = entries.map(
      ({ title, path, topics }) => `- [${title}](${base}${path.slice(2)}): ${withoutLinks(topics)}`,
    )
    return `## ${title}\n\n${lines.join('\n')}`
  })
  const paths = ['./index.md', ...sections.flatMap(({ entries }) => entries.map(({ path }) => path))]
  const head = `${title}\n\n> ${withoutLinks(summary).replaceAll('\n', ' ')}`
  const whole = `The [README](${base}index.md) has a first example, and [llms-full.txt](${base}llms-full.txt) has the pages below in one file.`
  return new Map([
    ...pages,
    ['llms.txt', `${[head, whole, ...lists].join('\n\n')}\n`],
    ['llms-full.txt', paths.map(path => `<!-- ${base}${path.slice(2)} -->\n\n${textOf(path)}`).join('\n')],
  ])
}

const withoutLinks = (text: string): string => text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')

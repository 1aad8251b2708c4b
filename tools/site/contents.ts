// Reads docs/README.md, the index of the manual. It is the only source of the sidebar, the order of the pages and llms.txt.

export interface Entry {
  readonly title: string
  /** Relative to the index. */
  readonly path: string
  readonly topics: string
}

export interface Section {
  readonly title: string
  readonly entries: readonly Entry[]
}

/** The path of the index in the site. */
export const contentsPath = 'contents.md'

/** A section is a second-level heading with a table. Each row starts with a link to a page. */
export function parseContents(text: string): Section[] {
  return text
    .split(/^## /m)
    .slice(1)
    .map(section => ({
      title: section.slice(0, section.indexOf('\n')),
      entries: [...section.matchAll(/^\| \[(.+?)\]\(([^)#]+)\) \| (.+) \|$/gm)].map(
        ([, title = '', path = '', topics = '']) => ({ title, path, topics }),
      ),
    }))
    .filter(({ entries }) => entries.length > 0)
}

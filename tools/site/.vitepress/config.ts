// The configuration of VitePress. build.ts has written the pages to ../.pages before it is loaded.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineConfig } from 'vitepress'
import { anchorOf } from '../anchor-of.ts'
import { contentsPath, parseContents } from '../contents.ts'
import { renderAsOnGitHub } from './markdown.ts'
import { createSearch } from './search.ts'

const read = (path: string): string => readFileSync(join(import.meta.dirname, '..', path), 'utf8')
const { version, description } = JSON.parse(read('../../package.json'))
const contents = parseContents(read(`.pages/${contentsPath}`))
const topics = new Map(
  contents.flatMap(({ entries }) => entries.map(({ path, topics }) => [path.slice(2), topics] as const)),
)
const sections = contents.map(({ title, entries }, index) => ({
  text: title,
  // All section titles then fit on one screen. VitePress opens the section of the current page.
  collapsed: index > 0,
  items: entries.map(({ title, path }) => ({
    text: title,
    link: path.slice(1).replace(/(index)?\.md$/, ''),
  })),
}))

export default defineConfig({
  title: 'glyn-node',
  description,
  srcDir: '.pages',
  srcExclude: ['public/**'],
  outDir: 'dist',
  metaChunk: true,
  // The examples link to nodes that the reader has started.
  ignoreDeadLinks: [/^https?:\/\/(localhost|127\.0\.0\.1)/],
  transformHead: ({ siteData }) => [['link', { rel: 'icon', href: `${siteData.base}favicon.svg` }]],
  // The pages of the library reference and of source files are not in the sidebar, so they have no neighbours.
  transformPageData({ relativePath, frontmatter }) {
    if (/^(api|http|files)\/(?!index\.md$)/.test(relativePath))
      Object.assign(frontmatter, { prev: false, next: false })
  },
  markdown: {
    anchor: { slugify: anchorOf },
    attrs: { disable: true },
    linkify: false,
    languageAlias: { mjs: 'js' },
    config: renderAsOnGitHub,
  },
  // The search index is one large chunk, which is loaded when the reader opens the search.
  vite: { build: { chunkSizeWarningLimit: 4000, reportCompressedSize: false } },
  themeConfig: {
    logo: { src: '/favicon.svg', alt: '' },
    nav: [
      { text: 'Contents', link: '/contents' },
      { text: 'Library', link: '/api/', activeMatch: '^/api/' },
      { text: 'HTTP', link: '/http/', activeMatch: '^/http/' },
      { text: version, link: '/changelog' },
    ],
    sidebar: [
      {
        items: [
          { text: 'Overview', link: '/' },
          { text: 'Contents', link: '/contents' },
        ],
      },
      ...sections,
    ],
    outline: [2, 3],
    search: createSearch(topics),
  },
})

// Saves pictures of a page if SCREENSHOTS names a folder. An empty folder gets all, and any other only those that it already has.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator, Page } from 'playwright-core'

const folder = process.env['SCREENSHOTS']
const wanted = folder === undefined ? [] : readdirSync(folder)

/** The picture ends below the element `last`. */
export async function savePicture(page: Page, name: string, last: Locator): Promise<void> {
  if (folder === undefined || (wanted.length > 0 && !wanted.includes(`${name}.png`))) return
  const bottom = await last.evaluate(element => element.getBoundingClientRect().bottom + scrollY)
  const clip = { x: 0, y: 0, width: page.viewportSize().width, height: Math.ceil(bottom) + 16 }
  await page.screenshot({ path: join(folder, `${name}.png`), clip, fullPage: true })
}

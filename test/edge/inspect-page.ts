// Checks a page with axe, on a desktop and on a phone. `SCREENSHOTS=<folder>` saves pictures of it.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Page } from 'playwright-core'
import type { Test } from 'tap'
import { savePicture } from './save-picture.ts'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

export async function inspectPage(t: Test, page: Page, name: string): Promise<void> {
  await page.evaluate(axe)
  for (const [device, viewport, colorScheme] of [
    ['phone', { width: 390, height: 844 }, 'dark'],
    ['desk', { width: 1280, height: 800 }, 'light'],
  ] as const) {
    await page.setViewportSize(viewport)
    await page.emulateMedia({ colorScheme })
    const violations = await page.evaluate(
      'axe.run({ resultTypes: ["violations"] }).then(found => found.violations.map(({ id, nodes }) => [id, nodes[0].html]))',
    )
    t.same(violations, [], `${name} is accessible on a ${device}`)
    t.ok(
      await page.evaluate('document.documentElement.scrollWidth <= innerWidth'),
      `${name} fits on a ${device}`,
    )
    await savePicture(page, `${name}-${device}-${colorScheme}`, page.locator('body, main > *').last())
  }
}

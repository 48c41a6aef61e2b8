// SPDX-License-Identifier: Apache-2.0
// The README and the user pages of the manual must be readable from the npm package, and without the repository's history.
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { test } from 'node:test'

const ROOT = new URL('../../../', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, ROOT), 'utf8')
const proseOf = (page: string): string => read(page).replaceAll(/^ *```.*?^ *```/gms, '')

const PAGES = readdirSync(new URL('docs', ROOT), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md') && !name.startsWith('decisions'))
  .map((name) => `docs/${name}`)
  .concat('README.md')

const LINKS = PAGES.flatMap((page) =>
  [...proseOf(page).matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
    page,
    target: path ? posix.join(posix.dirname(page), path) : page,
    anchor,
  })),
)

const anchorsOf = (page: string): readonly string[] =>
  (proseOf(page).match(/(?<=^#+ ).*/gm) ?? []).map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  )

test('every link leads to an existing file and heading', () => {
  assert.ok(LINKS.some(({ page, target }) => page === 'README.md' && target === 'docs/images/console.png'))
  const broken = LINKS.filter(({ target, anchor }) => !existsSync(new URL(target, ROOT)) || (anchor && !anchorsOf(target).includes(anchor)))
  assert.deepEqual(broken, [])
})

test('the npm package has every linked file', () => {
  const { files } = JSON.parse(read('package.json')) as { readonly files: readonly string[] }
  const packed = ['README.md', 'LICENSE', ...files]
  const missing = LINKS.filter(({ target }) => !packed.some((path) => target === path || target.startsWith(`${path}/`)))
  assert.deepEqual(missing, [])
})

test('no page cites a commit or a decision number', () => {
  const cited = PAGES.flatMap((page) =>
    (proseOf(page).match(/\bD-\d{3,}|`(?=\d*[a-f])[\da-f]{7,8}`/g) ?? []).map((text) => `${page}: ${text}`),
  )
  assert.deepEqual(cited, [])
})

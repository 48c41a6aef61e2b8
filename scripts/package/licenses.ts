// SPDX-License-Identifier: Apache-2.0
// Collects the licences that must be distributed with the executable.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

/** The possible locations of Node's own licence, relative to its binary. */
const OF_NODE: readonly string[] = [
  '../LICENSE',
  '../share/doc/nodejs/LICENSE',
  '../share/doc/node/LICENSE',
  '../share/doc/nodejs/copyright',
]
/** Licences of the libraries that a package compiles into its binary. */
const VENDORED: Readonly<Record<string, readonly string[]>> = {
  rocksdb: ['deps/rocksdb/rocksdb/LICENSE.Apache', 'deps/rocksdb/rocksdb/LICENSE.leveldb', 'deps/snappy/snappy-1.1.7/COPYING'],
}
/** For packages that are published without their licence: its text, by a path from our root. */
const OMITTED: readonly (readonly [packages: RegExp, file: string])[] = [
  [/^(redis$|@redis\/)/, 'scripts/package/licenses/node-redis.txt'],
  [/^@aws-sdk\//, 'LICENSE'],
]
const RULE = '-'.repeat(78)

/** `packages` are directories below `root`. */
export function collectLicenses(root: string, packages: readonly string[]): string {
  const ofNode = OF_NODE.map((file) => path.join(path.dirname(process.execPath), file)).find(existsSync)
  const own = [
    `RobustMQ\n\n${readFileSync(path.join(root, 'LICENSE'), 'utf8')}`,
    `Node.js ${process.version}\n\n${ofNode === undefined ? `https://github.com/nodejs/node/blob/${process.version}/LICENSE` : readFileSync(ofNode, 'utf8')}`,
  ]
  return `${join(own)}\n${RULE}\n\n${licensesOf(root, packages)}`
}

export const licensesOf = (root: string, packages: readonly string[]): string =>
  join(packages.map((name) => ofPackage(root, path.join(root, name))))

const join = (texts: readonly string[]): string => `${texts.map((text) => text.trim()).join(`\n\n${RULE}\n\n`)}\n`

/** Throws if the package's licence text is found nowhere. */
function ofPackage(root: string, directory: string): string {
  const {
    name = '',
    version,
    license,
  } = JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8')) as Readonly<Record<string, string>>
  const files = [...readdirSync(directory).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file)), ...(VENDORED[name] ?? [])]
  const texts = files.map((file) => readFileSync(path.join(directory, file), 'utf8'))
  if (files.every((file) => /^notice/i.test(file))) texts.push(omittedText(root, directory, name))
  const title = `${name} ${version}${license === undefined ? '' : `, ${license}`}`
  return [title, ...texts].join('\n\n')
}

/** From our own copy, a related package, or the package's README. */
function omittedText(root: string, directory: string, name: string): string {
  const copy = OMITTED.find(([packages]) => packages.test(name))?.[1]
  if (copy !== undefined) return readFileSync(path.join(root, copy), 'utf8')
  // An addon's binary for one platform has the licence of the package that loads it.
  const loader = /^(.+)-linux-\w+-gnu$/.exec(directory)?.[1]
  if (loader !== undefined) return readFileSync(path.join(loader, 'LICENSE'), 'utf8')
  const readme = readdirSync(directory).find((file) => /^readme/i.test(file))
  const [, section = ''] = readme === undefined ? [] : readFileSync(path.join(directory, readme), 'utf8').split(/^#+ *licen[cs]e *$/im)
  const [text = ''] = section.split(/^#+ /m)
  if (/copyright/i.test(text) && /permission/i.test(text)) return text.trim()
  throw new Error(`the package ${name} has no licence text: add one to OMITTED in scripts/package/licenses.ts`)
}

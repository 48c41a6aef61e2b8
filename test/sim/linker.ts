// SPDX-License-Identifier: Apache-2.0
// Loads compiled modules as plain functions, bypassing Node's module loader. Loading takes half the time, V8 can treat imports as
// constants, and a mutant is another text for one file. File names and line numbers stay those of dist (D-3210).
//
// Imports are copies, so modules must have no cycles, which tidy enforces. Syntax that needs more, such as `export let` or a top-level
// `await`, is left in place and fails to compile.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, posix } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { compileFunction } from 'node:vm'

export const DIST = fileURLToPath(new URL('../../', import.meta.url))

/** Module texts by their path below dist. */
export type Files = ReadonlyMap<string, string>

const OWN_MODULE = /^[.#]/
const require = createRequire(import.meta.url)
const SUBPATH_IMPORTS: Readonly<Record<string, string>> = require('../../../package.json').imports

/** Evaluates `entry` and its imports afresh, and returns its exports. `replaced` takes precedence over the files in dist. */
export function link<Exports>(entry: string, replaced: Files = new Map()): Exports {
  const modules = new Map<string, unknown>()
  const load = (file: string): unknown => {
    if (modules.has(file)) return modules.get(file)
    const filename = join(DIST, file)
    const body = toFunctionBody(replaced.get(file) ?? readFileSync(filename, 'utf8'))
    const context = {
      import: (specifier: string): unknown => (OWN_MODULE.test(specifier) ? load(resolve(specifier, file)) : require(specifier)),
      importAsync: async (specifier: string) => (OWN_MODULE.test(specifier) ? context.import(specifier) : import(specifier)),
      importLive,
      meta: () => ({ url: pathToFileURL(filename).href }),
    }
    const exports: unknown = compileFunction(body, ['$linker'], { filename })(context)
    modules.set(file, exports)
    return exports
  }
  return load(entry) as Exports
}

/** A built-in module whose functions are looked up at each call. A copy would escape the guards of `world/poison.ts`. */
function importLive(specifier: string): unknown {
  return new Proxy(require(specifier), {
    get(builtin, name) {
      if (typeof builtin[name] !== 'function') return builtin[name]
      return new Proxy(builtin[name], { apply: (_, receiver, parameters) => Reflect.apply(builtin[name], receiver, parameters) })
    },
  })
}

function resolve(specifier: string, importer: string): string {
  if (specifier.startsWith('.')) return posix.join(importer, '..', specifier)
  const [name, ...rest] = specifier.split('/')
  const target = SUBPATH_IMPORTS[specifier] ?? SUBPATH_IMPORTS[`${name}/*`]?.replace('*', rest.join('/'))
  if (target === undefined) throw new Error(`${importer} imports ${specifier}, which package.json does not map`)
  return target.replace('./dist/', '')
}

/** Relies on the compiler's formatting: each import or export starts a line, and its list of names stays on that line. */
function toFunctionBody(code: string): string {
  const exported: string[] = []
  const body = code
    .replace(/^import (?:(?:\* as )?(.+) from )?('.+');/gm, (_, names = '{}', from: string) => {
      const method = names.startsWith('{') && from.startsWith("'node:") ? 'importLive' : 'import'
      return `const ${names.replaceAll(' as ', ': ')} = $linker.${method}(${from});`
    })
    .replace(/^export \{(.*)\}(?: from ('.+'))?;/gm, (_, names: string, from: string | undefined, at: number) => {
      const owner = from === undefined ? '' : `$module${at}.`
      for (const [, local, name = local] of names.matchAll(/([\w$]+)(?: as ([\w$]+))?/g)) exported.push(`${name}: ${owner}${local}`)
      return from === undefined ? '' : `const $module${at} = $linker.import(${from});`
    })
    .replace(/^export \* from ('.+');/gm, (_, from: string, at: number) => {
      exported.unshift(`...$module${at}`)
      return `const $module${at} = $linker.import(${from});`
    })
    .replace(/^export (?=(?:const|class|(?:async )?function\*?) ([\w$]+))/gm, (_, name: string) => {
      exported.push(name)
      return ''
    })
    .replace(/(?<![\w#.$])import\(/g, '$linker.importAsync(')
    .replaceAll('import.meta', '$linker.meta()')
  return `'use strict'; ${body}\nreturn { ${exported.join(', ')} }`
}

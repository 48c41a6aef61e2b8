// SPDX-License-Identifier: Apache-2.0
// Turns a chunk into a script that evaluates to one function, for src/runtime/program/chunk-loader.ts. esbuild splits only ES modules,
// and its own conversion to CommonJS would read every import through a getter. In a function, V8 sees that imports and top-level
// variables never change, and folds them into optimized code.
import { transform } from 'esbuild'

/** The identifier that replaces `import.meta`. */
export const META = '$meta'

const IMPORT = /^import (?:([^;"']+) from )?("[^"]+");\n/gm
/** Skips comment lines, where JSDoc imports types. */
const DYNAMIC_IMPORT = /(?<![\w$.#])import\((?="[^"]+"\))(?<!^ *(?:\/\/|\/?\*).*)/gm
const EXPORT = /^export \{([^}]*)\};\n$(?![\s\S])/m
/** Ends the entry chunk of a lazily imported CommonJS package. */
const COMMONJS_EXPORT = /^export default ([\w$]+\(\));\n$(?![\s\S])/m
const COMMENT_LINE = /^ *(?:\/\/|\/?\*).*/gm

/**
 * `imports` are the chunk's imports according to esbuild. Imports and exports become copies, so this rejects a chunk that reassigns an
 * export, or has a statement that a function cannot contain.
 */
export async function chunkScript(code: string, imports: readonly { readonly kind: string }[]): Promise<string> {
  for (const [kind, pattern] of Object.entries({ 'import-statement': IMPORT, 'dynamic-import': DYNAMIC_IMPORT })) {
    const [found, expected] = [code.match(pattern)?.length ?? 0, imports.filter((one) => one.kind === kind).length]
    if (found !== expected) throw new Error(`found ${found} of kind ${kind} in a chunk that has ${expected}`)
  }
  const bindings = [...code.matchAll(IMPORT)].flatMap(([, clause = '{}', specifier]) =>
    patternsOf(clause).map((pattern) => ({ ...pattern, specifier })),
  )
  const imported = bindings.flatMap(({ names }) => names)
  const exported = aliasesOf(EXPORT.exec(code)?.[1] ?? '')
  const body = code
    .replace(IMPORT, '')
    .replace(DYNAMIC_IMPORT, '$$importDynamic(')
    .replace(COMMENT_LINE, toAscii)
    .replace(EXPORT, '')
    .replace(COMMONJS_EXPORT, 'return ((value) => Object.create(value, { default: { value } }))($1);\n')
  await validateBody(body, new Set(exported.map(([local]) => local)))
  return [
    `(function (require, $importStatic, $importDynamic, ${META}) {\n"use strict";`,
    ...bindings.map(({ pattern, specifier }) => `const ${pattern} = $importStatic(${specifier});`),
    // Unlike constants, parameters need no check for use before initialization.
    `return (function (${imported}) {\n${body}return { ${exported.map(([local, name]) => `${name}: ${local}`)} };\n})(${imported});\n})\n`,
  ].join('\n')
}

/** V8 keeps a script's source, in two bytes per character if a single one needs them. esbuild escapes strings, but not comments. */
const toAscii = (text: string): string =>
  text.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** Parses 'a, b as c' into [a, a] and [b, c]. */
function aliasesOf(list: string): readonly (readonly [string, string])[] {
  return [...list.matchAll(/([\w$*]+)(?: as ([\w$]+))?/g)].map(([, name = '', alias = name]) => [name, alias])
}

/** The binding patterns of an import clause. Only built-in modules have default imports, which equal their namespaces. */
function patternsOf(clause: string): readonly { readonly pattern: string; readonly names: readonly string[] }[] {
  const [whole = '', list] = clause.split('{')
  const namespaces = aliasesOf(whole).map(([, local]) => ({ pattern: local, names: [local] }))
  if (list === undefined) return namespaces
  const named = aliasesOf(list)
  return [...namespaces, { pattern: `{ ${named.map((pair) => pair.join(': '))} }`, names: named.map(([, local]) => local) }]
}

/** Parses the body as a function in which the exported names are constants, so that esbuild rejects assignments to them. */
async function validateBody(body: string, exported: ReadonlySet<string>): Promise<void> {
  const strict = body.replace(/^var ([\w$]+)/gm, (declaration, name) => (exported.has(name) ? `const ${name}` : declaration))
  await transform(`(function () {\n${strict}})`, { logOverride: { 'assign-to-constant': 'error' } })
}

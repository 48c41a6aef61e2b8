// SPDX-License-Identifier: Apache-2.0
// Moves the body of a bundled chunk into a function. esbuild turns every top-level `const` into a `var`, and V8 assumes that a module's
// variables, functions and imports can change. In a function it sees that they do not, and folds them into optimized code (D-1406).
import { transformSync } from 'esbuild'

const IMPORT = /^import (?:([^;"']+) from )?"[^"]+";\n/gm
const EXPORT = /^export \{([^}]*)\};\n$(?![\s\S])/m
/** Ends the entry chunk of a lazily imported CommonJS package, whose modules are functions already. */
const COMMONJS_EXPORT = /^export default [\w$]+\(\);\n$(?![\s\S])/m

const itemsOf = (list) => list.split(/[,{}]/).flatMap((item) => item.trim() || [])

/**
 * `importCount` is the number of import statements according to esbuild. Imports and exports become copies, so this throws for a
 * chunk that reassigns an export, or has a statement that a function cannot contain.
 */
export function inFunctionScope(code, importCount) {
  if (COMMONJS_EXPORT.test(code)) return code
  const imports = [...code.matchAll(IMPORT)]
  if (imports.length !== importCount) throw new Error(`found ${imports.length} import statements in a chunk that has ${importCount}`)
  const [exportStatement = '', exportList = ''] = EXPORT.exec(code) ?? []
  const body = code.replace(IMPORT, '').replace(EXPORT, '')
  const imported = imports.flatMap(([, clause = '']) => itemsOf(clause).map((item) => item.split(' as ').at(-1)))
  const exported = [...new Set(itemsOf(exportList).map((item) => item.split(' as ')[0]))].filter((name) => !imported.includes(name))
  validateBody(body, exported)
  return [
    ...imports.map(([statement]) => statement),
    `const { ${exported} } = (function (${imported}) {\n${body}return { ${exported} };\n})(${imported});\n`,
    exportStatement,
  ].join('')
}

/** Parses the body as a function in which the exported names are constants, so that esbuild rejects assignments to them. */
function validateBody(body, names) {
  const exported = new Set(names)
  const strict = body.replace(/^var ([\w$]+)/gm, (declaration, name) => (exported.has(name) ? `const ${name}` : declaration))
  transformSync(`(function () {\n${strict}})`, { logOverride: { 'assign-to-constant': 'error' } })
}

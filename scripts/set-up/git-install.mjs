// SPDX-License-Identifier: Apache-2.0
// Works around a bug of `npm install -g GIT-URL`. To prepare its temporary clone, npm runs a second `npm install` there, which
// inherits the global flag and so replaces the destination with a link to the clone. The package would be unpacked through that
// link and then deleted with the clone.
//
// The other half is `bundleDependencies` in package.json: npm unpacks a package that bundles anything before its dependencies,
// so nothing is written to the destination while the link exists.
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs'
import path from 'node:path'

/** Restores the empty destination directory. Leaves the links of `npm link` and `npm install -g .` alone. */
export function removeLinkToTemporaryClone(root) {
  const { _PACOTE_NO_PREPARE_: preparing, npm_config_global_prefix: prefix, npm_package_name: name } = process.env
  if (preparing === undefined || prefix === undefined || name === undefined) return
  const destination = path.join(prefix, process.platform === 'win32' ? '' : 'lib', 'node_modules', name)
  if (!existsSync(destination) || !lstatSync(destination).isSymbolicLink() || realpathSync(destination) !== realpathSync(root)) return
  unlinkSync(destination)
  mkdirSync(destination)
}

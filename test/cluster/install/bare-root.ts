// SPDX-License-Identifier: Apache-2.0
// A root file system with the C and C++ libraries and nothing else: no shell, no Node.js, no packages.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Runs the rest of the command line in the root $1, with the directory $2 available under the same path. */
const ENTER = `
root=$1; shared=$2; shift 2
chroot=$(PATH=$PATH:/usr/sbin:/sbin command -v chroot)
mount -t proc proc "$root/proc" && mount --rbind /dev "$root/dev" && mount --bind "$shared" "$root$shared" && exec env -i "$chroot" "$root" "$@"`

/**
 * Returns a command prefix that runs a program in the bare root with an empty environment. `directory` keeps its path. Requires Linux and
 * root; otherwise the program runs in the normal root without a PATH.
 */
export function openBareRoot(directory: string, executable: string): readonly string[] {
  if (process.getuid?.() !== 0) return ['env', '-i', 'PATH=/nowhere']
  const root = join(directory, 'root')
  const shared = join(directory, 'shared')
  for (const place of ['proc', 'dev', 'tmp', 'etc', shared]) mkdirSync(join(root, place), { recursive: true })
  mkdirSync(shared, { recursive: true })
  writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n')
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0::/tmp:\n')
  const libraries = Array.from(execFileSync('ldd', [executable], { encoding: 'utf8' }).matchAll(/\/\S+/g), String)
  // This library is part of every libc installation.
  const clock = libraries.filter((library) => library.endsWith('/libc.so.6')).map((library) => join(dirname(library), 'librt.so.1'))
  for (const library of [...libraries, ...clock]) {
    mkdirSync(dirname(join(root, library)), { recursive: true })
    copyFileSync(library, join(root, library))
  }
  return ['unshare', '--mount', 'sh', '-c', ENTER, 'sh', root, shared]
}

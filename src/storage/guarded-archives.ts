// SPDX-License-Identifier: Apache-2.0
// Makes the archives read-only while a restored cluster must not change them. Their users do not try to write then, so this is the last guard.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Archive, Archives, PackStore } from '#contract/client/pack-store'
import { notWhileReadOnly, type Restoration } from '#contract/client/restoration'

export function guardArchives(archives: Archives, restoration: Pick<Restoration, 'isTrial' | 'isReadOnly'>): Archives {
  // Caches and verifications go by the identity of an archive.
  const copies = new WeakMap<Archive, Archive>()
  const guarded = (archive: Archive): Archive => {
    if (!restoration.isReadOnly) return archive
    const copy = copies.get(archive) ?? { ...archive, store: readOnly(archive, restoration) }
    copies.set(archive, copy)
    return copy
  }
  return {
    get: (name) => {
      const archive = archives.get(name)
      return archive && guarded(archive)
    },
    all: () => archives.all().map(guarded),
  }
}

function readOnly({ name: archive, store }: Archive, restoration: Pick<Restoration, 'isTrial'>): PackStore {
  const refuse = (): Promise<never> =>
    Promise.reject(
      new PlatformError(ERROR_CODES.configInvalid, notWhileReadOnly(restoration, `it does not change archive '${archive}'`), {
        detail: { archive },
      }),
    )
  return {
    put: refuse,
    remove: refuse,
    read: (name, ranges) => store.read(name, ranges),
    list: (prefix, after) => store.list(prefix, after),
  }
}

// SPDX-License-Identifier: Apache-2.0
// The backend of each type of archive.
import { type Backend, type BackendGround, misconfigured, type Place } from './backend.ts'
import { DirectoryBackend } from './directory/directory-backend.ts'

/** Loads and connects nothing yet. */
export function openBackend(ground: BackendGround, place: Place): Backend {
  if (place.type !== 'directory') throw misconfigured(`this version has no archives of the type ${place.type}`)
  return new DirectoryBackend(ground, place)
}

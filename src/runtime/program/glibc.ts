// SPDX-License-Identifier: Apache-2.0
// Compares the glibc that a binary needs with the system's. Versions are minor numbers: 34 stands for glibc 2.34.

/** The newest symbol version that an ELF file names. */
export function requiredGlibc(binary: Buffer): number {
  return Math.max(0, ...Array.from(binary.toString('latin1').matchAll(/GLIBC_2\.(\d+)/g), ([, minor]) => Number(minor)))
}

/** Undefined with another C library, such as musl. */
export function systemGlibc(): number | undefined {
  const { header } = process.report.getReport() as { readonly header: { readonly glibcVersionRuntime?: string } }
  return header.glibcVersionRuntime === undefined ? undefined : Number(header.glibcVersionRuntime.split('.')[1])
}

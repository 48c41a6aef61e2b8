// SPDX-License-Identifier: Apache-2.0
// Shows an error in a live region, so screen readers announce it.

export const Failure = ({ of }: { readonly of: Error | undefined }) => (
  <div role="alert">{of !== undefined && <p class="notice bad">{of.message}</p>}</div>
)

// Distinguishes sources that have one URL, but whose query or token selects other content
// [DATA-14]. A validator identifies a version of one resource, not the resource.
//
// The URL in the data list gets the prefix `/.gridnode-VARIANT/..` before its path. A URL parser
// removes it, so no server sees it, but hosts of every version name the cache entry after it.

import type { Source } from './data-list.ts'

/** The name of an S3 key starts with this. A key grants access, but does not select content. */
export const s3SecretPrefix = 's3-'

const variantPrefix = /^(https?:\/\/[^/]+)\/\.gridnode-[0-9a-f]{32}\/\.\.(?=\/)/

/** @param variant 32 hexadecimal digits, from which the query or token cannot be guessed */
export function withVariant(url: string, variant: string): string {
  return url.replace(/^https?:\/\/[^/]+/, (origin) => `${origin}/.gridnode-${variant}/..`)
}

/** Returns the URL as the user knows it. */
export function withoutVariant(url: string): string {
  return url.replace(variantPrefix, '$1')
}

/**
 * Returns the name of the source's secret if nothing else identifies the content, because a user can
 * sign any data list. The name has a meaning only within its job.
 */
export function selectingSecret({ url, sha256, secret }: Source): string | undefined {
  const isIdentified =
    sha256 !== undefined || secret?.startsWith(s3SecretPrefix) === true || variantPrefix.test(url)
  return isIdentified ? undefined : secret
}

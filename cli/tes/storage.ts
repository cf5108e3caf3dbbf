// Interprets the URLs of a TES task, and confines local paths to the directories that the user named.

import { abbreviate } from '../../protocol/base/clip.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { isS3Url, withoutQuery } from '../../protocol/scripts/options/data-options.ts'
import { usageFailure } from '../base/failure.ts'
import { attempt, resolveLinks, statusOf } from '../submit/local-paths.ts'

export type Location =
  | { readonly kind: 'local'; readonly path: string }
  | { readonly kind: 'remote'; readonly url: string }

/**
 * @param directories real paths
 * @throws a usage failure
 */
export function locate(url: string, directories: readonly string[]): Location {
  if (/^(s3|https?):\/\/[^/?#@]+(\/|$)/.test(url)) return { kind: 'remote', url }
  const { real } = resolveLinks(localPathOf(url))
  if (directories.some((one) => isInside(real, one))) return { kind: 'local', path: real }
  throw usageFailure(
    `${real} is outside ${directories.join(' and ')}; restart 'gridnode tes' with its directory as an argument`,
  )
}

/** Returns the URL of a file in a directory, or `url` itself if `path` is empty. */
export function urlBelow(url: string, path: string): string {
  if (path === '') return url
  if (url.startsWith('/') || isS3Url(url)) return `${url.replace(/\/$/, '')}/${path}`
  const encoded = path.split('/').map(encodeURIComponent).join('/')
  return url.replace(url.startsWith('file:') ? /\/?$/ : /\/?(?=\?|$)/, () => `/${encoded}`)
}

function localPathOf(url: string): string {
  if (url.startsWith('/')) return url
  const [, path] = /^file:(?:\/\/(?:localhost)?)?(\/(?!\/).*)$/s.exec(url) ?? []
  if (path === undefined) {
    throw usageFailure(
      'expected an absolute path, or a file, s3, https or http URL without a password, got ' +
        `'${abbreviate(withoutQuery(url).replace(/\/\/[^/]*@/, '//...@'))}'`,
    )
  }
  // Snakemake does not percent-encode its paths.
  return statusOf(path) ? path : (attempt(() => decodeURIComponent(path)) ?? path)
}

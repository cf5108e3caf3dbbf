// Parses the values of the options that refer to remote data and images: `--in URL`, `--in data:`,
// `--out-to` and the container options of sbatch. A parser returns the expected form as its error.

import type { Hash } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'

/** The value of `--in URL` or `--out-to URL`. */
export interface UrlOption {
  /** As written, with its query and `{task}`. */
  readonly url: string
  /** The path in the job's directory; defaults to the last component of the URL. */
  readonly name?: string
  readonly sha256?: Hash
  /** Both ends are included. */
  readonly bytes?: { readonly first: number; readonly last: number }
  /** The name of the environment variable that contains a bearer token. */
  readonly token?: string
  /** For S3: the profile in `~/.aws` that provides the endpoint, region and key. */
  readonly profile?: string
  /** For S3: accepts the charges of a Requester Pays bucket. */
  readonly payer?: 'requester'
}

export interface DatasetReference {
  readonly name: string
  /** Relative to the data set; '' selects all of it. */
  readonly subpath: string
}

/** Replaced by the task number in the path, URL and name of an input. */
export const taskPlaceholder = '{task}'
export const datasetPrefix = 'data:'

type UrlKey = Exclude<keyof UrlOption, 'url'>

/** Returns whether the value starts with a URL scheme, supported or not. */
export function isUrl(text: string): boolean {
  return /^[A-Za-z][A-Za-z0-9+.-]{0,31}:\/\//.test(text)
}

export function isS3Url(text: string): boolean {
  return text.startsWith('s3://')
}

/** Returns whether the URL has a query, which is treated as a secret. S3 keys may contain `?`. */
export function hasQuery(url: string): boolean {
  return !isS3Url(url) && /\?./.test(url)
}

/** Returns the URL for display, without its query [DATA-8]. */
export function withoutQuery(url: string): string {
  return hasQuery(url) ? `${url.slice(0, url.indexOf('?'))}?...` : url
}

/** Parses `URL[,name=PATH][,sha256=HEX][,bytes=A-B][,token=VARIABLE]`, and the keys for S3. */
export function readSource(text: string): Outcome<UrlOption, string> {
  const read = readUrl(text)
  if (!read.ok) return read
  const { url, sha256, bytes } = read.value
  const isDirectory = url.split('?', 1)[0]!.endsWith('/') || !/^\w+:\/\/[^/?]+\//.test(url)
  if (isDirectory && !isS3Url(url) && !hasQuery(url)) {
    return refuse('the URL of a file (only an s3:// URL can be a directory)')
  }
  if (isDirectory && isS3Url(url) && (sha256 || bytes)) {
    return refuse('no sha256 or bytes for a directory')
  }
  if (sha256 && url.includes(taskPlaceholder)) {
    return refuse(`no sha256 for a URL with ${taskPlaceholder}, which refers to several files`)
  }
  return read
}

/** Parses `URL/[,token=VARIABLE]`. */
export function readOutTo(text: string): Outcome<UrlOption, string> {
  const read = readUrl(text)
  if (!read.ok) return read
  const { url, name, sha256, bytes } = read.value
  if (name !== undefined || sha256 || bytes) return refuse('URL/ or URL/,token=VARIABLE')
  if (url.includes(taskPlaceholder)) {
    return refuse(`a URL without ${taskPlaceholder} (each task of an array gets its own directory)`)
  }
  const path = isS3Url(url) ? url : url.split('?', 1)[0]!
  return path.endsWith('/') ? read : refuse('the URL of a directory, ending in /')
}

/**
 * Splits known keys off the end. Any other `,` or `=` is part of the URL. Keys do not follow a `#`,
 * which starts a comment in a directive, where a checksum would be lost silently.
 */
function readUrl(text: string): Outcome<UrlOption, string> {
  const values = new Map<UrlKey, string>()
  const keys = isS3Url(text) ? [...urlKeys, ...s3Keys] : urlKeys
  let url = text
  for (;;) {
    const at = Math.max(...keys.map((key) => url.lastIndexOf(`,${key}=`)))
    if (at < 0) break
    const equals = url.indexOf('=', at)
    const [key, value] = [url.slice(at + 1, equals) as UrlKey, url.slice(equals + 1)]
    if (values.has(key)) return refuse(`at most one ${key}`)
    values.set(key, value)
    url = url.slice(0, at)
  }
  const error = urlError(url)
  if (error !== undefined) return refuse(error)
  const [name, sha256, bytes, token] = urlKeys.map((key) => values.get(key))
  if (name === '' || /,\w+=/.test(name ?? '')) return refuse('name=PATH')
  if (sha256 !== undefined && !/^[0-9a-f]{64}$/i.test(sha256)) {
    return refuse('64 hexadecimal digits after sha256=')
  }
  const [, first, last] = /^([0-9]{1,15})-([0-9]{1,15})$/.exec(bytes ?? '') ?? []
  if (bytes !== undefined && !(Number(first) <= Number(last))) {
    return refuse('bytes=FIRST-LAST, such as bytes=0-1023')
  }
  if (token !== undefined && !/^[A-Za-z_][A-Za-z0-9_]{0,255}$/.test(token)) {
    return refuse('the name of an environment variable after token=')
  }
  if (token !== undefined && isS3Url(url)) {
    return refuse('no token for S3, which uses the AWS_* variables or ,profile=NAME')
  }
  if (token !== undefined && hasQuery(url)) return refuse('a token or a query, but not both')
  const [profile, payer] = s3Keys.map((key) => values.get(key))
  if (profile !== undefined && !/^[^,\p{Cc}]{1,256}$/u.test(profile)) return refuse('profile=NAME')
  if (payer !== undefined && payer !== 'requester') return refuse('payer=requester')
  return ok({
    url,
    ...(profile !== undefined && { profile }),
    ...(payer !== undefined && { payer }),
    ...(name !== undefined && { name }),
    ...(sha256 !== undefined && { sha256: sha256.toLowerCase() as Hash }),
    ...(bytes !== undefined && { bytes: { first: Number(first), last: Number(last) } }),
    ...(token !== undefined && { token }),
  })
}

const urlKeys: readonly UrlKey[] = ['name', 'sha256', 'bytes', 'token']
const s3Keys: readonly UrlKey[] = ['profile', 'payer']

function urlError(url: string): string | undefined {
  const [, scheme, authority = ''] = /^(https?|s3):\/\/([^/?#]+)/.exec(url) ?? []
  if (scheme === undefined) return 'an https://, http:// or s3:// URL'
  if (authority.includes('@')) return 'a URL without a user or password (use ,token=VARIABLE)'
  if (scheme !== 's3' && url.includes('#')) {
    return 'a URL without # (options follow a comma, as in URL,sha256=HEX)'
  }
  return undefined
}

/** Parses `data:NAME[/PATH]`. */
export function readDataset(text: string): Outcome<DatasetReference, string> {
  const [, name, rest = ''] = /^data:([A-Za-z0-9][A-Za-z0-9._-]{0,62})(\/[^]*)?$/.exec(text) ?? []
  if (name === undefined) {
    return refuse('data:NAME or data:NAME/PATH, with a NAME of letters, digits, period, _ and -')
  }
  const parts = rest.split('/').filter((part) => part !== '' && part !== '.')
  if (parts.includes('..')) return refuse("a path inside the data set, without '..'")
  return ok({ name, subpath: parts.join('/') })
}

/** Validates the value of `--image`, except for the syntax of a registry reference. */
export function readImage(text: string): Outcome<string, string> {
  if (/^(https?|s3):\/\//.test(text)) {
    const read = readUrl(text)
    if (!read.ok) return read
    const { url, name, bytes } = read.value
    const isFile = name === undefined && !bytes && !url.includes(taskPlaceholder)
    return isFile
      ? ok(text)
      : refuse(`the URL of one image, without name, bytes or ${taskPlaceholder}`)
  }
  const isValid = text !== '' && (!isUrl(text) || /^(docker|oras):\/\/./.test(text))
  return isValid
    ? ok(text)
    : refuse(
        'docker://REFERENCE, oras://REFERENCE, a .sif or .sqsh file or its URL, a directory or data:NAME/PATH',
      )
}

/** Returns the URL in a value of `--image` that names a file on a server. */
export function imageUrlOf(image: string | undefined): UrlOption | undefined {
  const read = readUrl(image ?? '')
  return read.ok ? read.value : undefined
}

/** Returns the URLs of a job that may have a token or a query. */
export function urlsOf(options: {
  readonly inputs?: readonly { readonly source?: UrlOption }[]
  readonly outTo?: UrlOption
  readonly image?: string
}): UrlOption[] {
  const { inputs = [], outTo, image } = options
  return [...inputs.map(({ source }) => source), outTo, imageUrlOf(image)].filter(
    (url) => url !== undefined,
  )
}

/** Parses `s3://BUCKET/PATTERN[,profile=NAME][,payer=requester]`. */
export function readS3Pattern(text: string): Outcome<UrlOption, string> {
  const read = readUrl(text)
  if (!read.ok || urlKeys.every((key) => read.value[key] === undefined)) return read
  return refuse('only ,profile=NAME and ,payer=requester after a pattern')
}

/** Validates the value of `--each`. */
export function readEach(text: string): Outcome<string, string> {
  const pattern = isS3Url(text) ? readS3Pattern(splitReadOnly(text).text) : undefined
  if (pattern?.ok === false) return pattern
  const isValid = text !== '' && (!isUrl(text) || /^s3:\/\/[^/*?]+\/./.test(text))
  return isValid ? ok(text) : refuse("a pattern such as 'run7/*.fq' or 's3://BUCKET/run7/*.fq'")
}

/** Converts pyxis's `[USER@][REGISTRY#]IMAGE[:TAG]` or path to a value of `--image`. */
export function readPyxisImage(text: string): Outcome<string, string> {
  if (/^\.{0,2}\/|\.(sqsh|squashfs|sif)$/.test(text) && !isUrl(text)) return ok(text)
  const reference = text.replace(/^docker:\/\//, '').replace(/^[^@/#]+@(?=[^/#]+#)/, '')
  if (!/^[!-~]+$/.test(reference) || isUrl(reference)) return refuse('REGISTRY/NAME:TAG, or a path')
  // In a directive, an unescaped # starts a comment, which leaves only the registry.
  if (/^([^/#:][^/#:.]*\.[^/#:]+|localhost)(:[0-9]+)?$/.test(reference)) {
    return refuse('an image after the registry (in a directive, write # as \\# or /)')
  }
  return ok(`docker://${reference.replace('#', '/')}`)
}

/** Removes `,readonly` from the end of a path, name or pattern. */
export function splitReadOnly(text: string): {
  readonly text: string
  readonly isReadOnly: boolean
} {
  const isReadOnly = /.,readonly$/.test(text)
  return { text: isReadOnly ? text.slice(0, -',readonly'.length) : text, isReadOnly }
}

/**
 * Returns whether an input that is not a URL uses `data:`, `{task}` or `,readonly`. If a local file
 * has that very path, the command line sends the file instead.
 */
export function hasDataSyntax({
  path,
  name,
}: {
  readonly path: string
  readonly name?: string
}): boolean {
  const { isReadOnly } = splitReadOnly(name ?? path)
  return isReadOnly || path.startsWith(datasetPrefix) || path.includes(taskPlaceholder)
}

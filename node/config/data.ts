// The config sections for the data of jobs: `[data]` (permitted origins, cache and images) and the
// data sets in `[dataset.NAME]`.

import { isIP } from 'node:net'
import { isAbsolute, resolve } from 'node:path'
import * as v from 'valibot'
import { encode } from '../../protocol/base/encoding.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { shaped, unshape } from '../../protocol/base/shape.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { datasetName } from '../../protocol/rules/jobs/data/data-list.ts'
import { publicOrigins } from '../../protocol/rules/jobs/data/data-needs.ts'
import { datasetsMax, originName, originsMax } from '../../protocol/rules/jobs/data/job-data.ts'
import { isMountPoint } from '../../protocol/rules/jobs/roots.ts'
import {
  offeredData,
  offeredDataBytesMax,
  type DataRules,
} from '../../protocol/rules/market/site-data.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey } from './fields.ts'

interface DatasetConfig {
  readonly path: string
  /** '' if the data set has no version. */
  readonly version: string
  /** The sites whose jobs may use the data set; empty means all. */
  readonly homes: readonly SiteName[]
  /** [ROOT-8] */
  readonly isMirrored?: true
}

export interface DataConfig {
  /** `public`, or origins as `URL.origin` returns them. */
  readonly from: readonly string[]
  readonly never: readonly string[]
  /** May contain credentials, so it must not be logged or published. */
  readonly proxy: string | undefined
  readonly noProxy?: readonly string[]
  readonly proxyResolves?: boolean
  /** [SPACE-1] If undefined, a quarter of the file system. */
  readonly cacheBytesMax: number | 'auto' | undefined
  readonly images: 'auto' | 'bubblewrap' | 'apptainer' | 'none'
  readonly noExport: readonly string[]
  readonly exportedSoftware: readonly string[]
  /** [SOFT-1] If undefined, no module leaves. */
  readonly licensedModules?: readonly string[] | undefined
  /** [TRUST-1] If undefined, the administrator has not decided, and there are none. */
  readonly moduleMaintainers?: readonly string[] | undefined
  readonly datasets: ReadonlyMap<string, DatasetConfig>
}

type Parsed = Outcome<string, { readonly detail: string }>

/** Returns an HTTP or HTTPS URL that has no path, query or fragment. */
function serverUrl(text: string): URL | undefined {
  const url = URL.parse(text)
  const isServer =
    url !== null && /^https?:$/.test(url.protocol) && url.pathname + url.search + url.hash === '/'
  return isServer ? url : undefined
}

function parseOrigin(text: string): Parsed {
  if (text === publicOrigins) return ok(text)
  if (text.includes('@')) return refuse({ detail: 'an origin cannot contain credentials' })
  const origin = serverUrl(text)?.origin
  if (origin && !origin.includes('*') && shaped(originName, origin).ok) return ok(origin)
  return refuse({
    detail:
      'expected "public" or an origin without a path or wildcard, such as ' +
      `"http://store.example:9000", got ${fields.describe(text)}`,
  })
}

function parseNetwork(text: string): Parsed {
  const [, address = '', bits] = /^([^/%]+)\/(\d{1,3})$/.exec(text) ?? []
  const family = isIP(address)
  if (family !== 0 && Number(bits) <= (family === 4 ? 32 : 128)) return ok(text)
  return refuse({
    detail: `expected a network such as "192.0.2.0/24", got ${fields.describe(text)}`,
  })
}

function parsePath(text: string): Parsed {
  if (isAbsolute(text) && !/[*?\0]/.test(text)) return ok(resolve(text))
  return refuse({
    detail: `expected an absolute path without wildcards, got ${fields.describe(text)}`,
  })
}

const proxyUrl = 'a URL such as "http://proxy.example:3128"'

/** The error omits the value, because it may contain a password. */
export const proxyField: fields.Field<string> = v.pipe(
  v.custom<string>(
    (input) =>
      input === '' || (typeof input === 'string' && serverUrl(input)?.protocol === 'http:'),
    `expected ${proxyUrl}`,
  ),
  v.metadata({ takes: proxyUrl }),
)

export const datasetSchema = v.strictObject({
  path: requiredKey(
    'Directory of the data set. It must be available under this path on all compute nodes, and ' +
      'readable by the accounts that run tasks.',
    fields.absolutePath(),
    { example: '"/db/genomes"' },
  ),
  version: optionalKey(
    'Version to advertise, for requirements such as datasets["genomes"] >= "2026".',
    fields.text('a version of at most 64 letters, digits and . _ + -', /^[\w.+-]{1,64}$/),
    { otherwise: 'none', example: '"2026.09"' },
  ),
  homes: key(
    'Sites whose jobs may request the data set. To restrict local jobs too, omit this site. ' +
      'File permissions must prevent access by other jobs that run without a sandbox.',
    fields.siteNames(),
    [],
    { otherwise: 'all sites' },
  ),
  mirrored: key(
    'Whether the data sets of other sites with this name and version have the same files. A job of ' +
      'this site that reads below path then sends none of them, and runs only at such sites, if ' +
      'there are any. Requires version.',
    fields.flag(),
    false,
  ),
})

export const dataSections = {
  data: v.object({
    allow: key(
      'Origins that this site contacts to download inputs and images and to upload outputs. ' +
        '"public" is HTTPS on port 443 at public addresses. Any other entry is one exact origin, ' +
        'such as "http://store.example:9000". The list is advertised to other sites. ' +
        '\'gridnode init\' sets it to ["public"].',
      fields.lines('origins', parseOrigin),
      [],
    ),
    deny: key(
      'Networks that "public" excludes, such as "192.0.2.0/24". List the local networks that ' +
        'have public addresses.',
      fields.lines('networks', parseNetwork),
      [],
    ),
    proxy: key(
      'Outgoing HTTP proxy for these transfers. The URL may contain a user and a password, and ' +
        'is never logged or advertised. The keys allow and deny still apply.',
      proxyField,
      '',
    ),
    no_proxy: key(
      'Exact origins in allow that are reached directly, such as a store in the local network.',
      fields.lines('origins', parseOrigin),
      [],
    ),
    proxy_resolves: key(
      'Whether a host name that this machine cannot resolve is passed to the proxy. Its address ' +
        'then cannot be checked against "public" and deny, so enable this only if the proxy ' +
        'itself denies access to internal networks.',
      fields.flag(),
      false,
    ),
    cache_max: optionalKey(
      'Maximum disk space for cached inputs and images, in cache/ below staging.jobs. New ' +
        'sites have "auto", which is the available disk space.',
      fields.diskLimit(2 ** 20),
      { otherwise: 'a quarter of the file system of staging.jobs', example: '"500GiB"' },
    ),
    images: key(
      'Runtime for jobs with a container image. "auto" selects bubblewrap if tasks already run ' +
        'in it and the programs that unpack images are installed. Only "apptainer" supports ' +
        'images for GPU jobs. "none" also refuses jobs that bring the system layer of their home.',
      fields.word('auto', 'bubblewrap', 'apptainer', 'none'),
      'auto',
    ),
    no_export: key(
      'Files and directories that must not leave this site, such as "/proj/patients". A job that ' +
        'uses one runs here. The commands that submit jobs enforce this, to prevent mistakes; a ' +
        'user who can read a file can still copy it.',
      fields.lines('absolute paths', parsePath),
      [],
    ),
    export_software: key(
      "Directories of this site's software whose licenses allow copies at other sites, such as " +
        '"/apps". If they include modulefiles and licensed_modules is set, a job takes its ' +
        'modules along. A job that uses other software of the site runs here.',
      fields.lines('absolute paths', parsePath),
      [],
    ),
    licensed_modules: optionalKey(
      'Modules that never leave this site, even if export_software contains them, such as "VASP" ' +
        'or "ansys*". Case is ignored. A job that needs one, also as a dependency, runs here. ' +
        'Set it to [] if all modules may leave.',
      fields.words('module names', /^\w[\w+./-]{0,99}\*?$/, 256),
      { otherwise: 'no job takes modules along', example: '["VASP"]' },
    ),
    module_maintainers: optionalKey(
      'Accounts, and groups as "@NAME", that install the modules of this site. The daemon and ' +
        "overflow's proxy machine evaluate a modulefile only if no other account can change it, " +
        "except root and the owner of the module system. Maintainers can run code under the daemon's account.",
      fields.words('accounts, or groups such as "@apps"', /^@?\w[\w.@-]{0,63}$/),
      { otherwise: 'none', example: '["easybuild", "@apps"]' },
    ),
  }),
  dataset: requiredKey(
    'Data sets: local directories that jobs can request with --in data:NAME, each defined in a ' +
      '[dataset.NAME] section. Only names and versions are advertised.',
    fields.tableOf(
      'data sets',
      {
        expected: 'a name of letters, digits and . _ - that starts with a letter or digit',
        ok: (name) => shaped(datasetName, name).ok,
        max: datasetsMax,
      },
      fields.section('dataset.NAME', datasetSchema),
    ),
  ),
}

type DataRead = {
  readonly [K in keyof typeof dataSections]: v.InferOutput<(typeof dataSections)[K]>
}

export function buildData({ data, dataset }: DataRead): DataConfig {
  return {
    from: [...new Set(data.allow)],
    never: data.deny,
    proxy: data.proxy === '' ? undefined : data.proxy,
    noProxy: data.no_proxy,
    proxyResolves: data.proxy_resolves,
    cacheBytesMax: data.cache_max,
    images: data.images,
    noExport: data.no_export,
    exportedSoftware: data.export_software,
    licensedModules: data.licensed_modules,
    moduleMaintainers: data.module_maintainers,
    datasets: new Map(
      dataset.map(([name, { path, version = '', homes, mirrored }]) => [
        name,
        { path, version, homes, ...(mirrored && { isMirrored: mirrored }) },
      ]),
    ),
  }
}

/** Returns the part of the config that the state machine needs, without paths or credentials. */
export function dataRulesOf({ from, datasets }: DataConfig): DataRules {
  return {
    from,
    datasets: [...datasets].map(([name, { version, homes }]) => ({ name, version, homes })),
  }
}

/** Yields the errors that the schemas of individual keys cannot detect. */
export function* dataIssues(read: DataRead): fields.Issues {
  const rules = dataRulesOf(buildData(read))
  if (rules.from.length > originsMax) {
    yield [['data', 'allow'], `expected at most ${originsMax} origins, got ${rules.from.length}`]
  }
  const { no_proxy: noProxy, proxy, proxy_resolves: proxyResolves } = read.data
  const unlisted = noProxy.find((one) => one === publicOrigins || !rules.from.includes(one))
  if (unlisted !== undefined) {
    yield [['data', 'no_proxy'], `expected exact origins of data.allow, got "${unlisted}"`]
  }
  if (proxyResolves && proxy === '') yield [['data', 'proxy_resolves'], 'requires data.proxy']
  for (const [name, { path, version, mirrored }] of read.dataset) {
    const at = ['dataset', name, 'mirrored']
    if (mirrored && version === undefined) yield [at, `requires dataset.${name}.version`]
    if (mirrored && !isMountPoint(resolve(path))) yield [at, `other sites cannot mount ${path}`]
  }
  const largest = offeredData(rules, { cacheBytesMax: 2 ** 50, images: 'gpu', missingDatasets: [] })
  const size = Buffer.byteLength(encode(unshape(largest)))
  if (size <= offeredDataBytesMax) return
  yield [
    read.dataset.length > 0 ? ['dataset'] : ['data', 'allow'],
    `the origins and data sets take ${formatBytes(size)} in an offer, but the limit is ` +
      `${formatBytes(offeredDataBytesMax)}; use fewer or shorter names`,
  ]
}

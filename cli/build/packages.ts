// Builds the files of a release: `npm run packages [deb] [rpm] [archive] [x64|arm64]`. The default is
// this machine's architecture. All formats contain the same staged program. The build does not
// require root.
//
//   dist/gridnode_VERSION-1_amd64.deb
//   dist/gridnode-VERSION-1.x86_64.rpm
//   dist/gridnode-VERSION-linux-x64.tar.gz
//   dist/SHA256SUMS

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { machineOf, type Machine } from '../../node/system/c-programs.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { readManifest } from '../base/program-files.ts'
import { packArchive, stageProgram, targetOf } from './archive.ts'
import { stageTree } from './packages/contents.ts'
import { writeDeb } from './packages/deb.ts'
import { writeRpm } from './packages/rpm.ts'
import { hasTool, runBuild, runTool } from './run-tool.ts'

const tools = { deb: 'dpkg-deb', rpm: 'rpmbuild', archive: 'tar' }

export type Format = keyof typeof tools

export interface PackageOptions<F extends Format> {
  readonly directory: string
  readonly formats: readonly F[]
  /** The number after the version; 1 by default. */
  readonly release?: number
  /** True by default. Compression takes most of the build time. */
  readonly isCompressed?: boolean
  /** The architecture that the program was staged for. */
  readonly machine?: Machine
}

/** Returns the programs that these formats require and that are not installed. */
export function missingTools(formats: readonly Format[]): string[] {
  return formats.map((one) => tools[one]).filter((tool) => !hasTool(tool))
}

/**
 * Writes the packages and their checksums, and returns the path of each package.
 *
 * @param program the result of `stageProgram`, in a scratch directory
 */
export function writePackages<F extends Format>(
  program: string,
  { directory, formats, release = 1, isCompressed = true, machine = targetOf() }: PackageOptions<F>,
): Record<F, string> {
  const { version, description, license } = readManifest(program)
  const lines = description.match(/\S.{0,76}(?= |$)/g) ?? []
  const plan = { directory, version, release, description: lines, license, isCompressed, machine }
  const scratch = mkdtempSync(`${program}-`)
  const staged = join(scratch, 'staged')
  stageTree({ program, tree: staged })
  mkdirSync(directory, { recursive: true })
  const write = (format: Format): string => {
    if (format === 'archive') return packArchive(program, directory, isCompressed ? 6 : 1)
    const tree = join(scratch, format)
    runTool('cp', ['-al', staged, tree])
    return (format === 'deb' ? writeDeb : writeRpm)({ ...plan, tree })
  }
  const written = formats.map((format) => [format, write(format)] as const)
  // The packages of the other architecture come from another run.
  const paths = written.map(([, path]) => basename(path))
  const others = readdirSync(directory).filter(
    (name) => /^gridnode[-_]([\d.]+)-/.exec(name)?.[1] === version && !paths.includes(name),
  )
  const names = [...paths, ...others.toSorted()]
  writeFileSync(join(directory, 'SHA256SUMS'), runTool('sha256sum', names, directory))
  rmSync(scratch, { recursive: true })
  return Object.fromEntries(written) as Record<F, string>
}

async function main(words: readonly string[]): Promise<void> {
  const named = words.filter((word) => Object.hasOwn(tools, word))
  const rest = words.filter((word) => !named.includes(word))
  const unknown = rest.find((word) => machineOf(word) === undefined)
  if (unknown !== undefined)
    throw usageFailure(`expected deb, rpm, archive, x64 or arm64, but got '${unknown}'`)
  const machine = targetOf(rest)
  const formats = [...new Set(named.length > 0 ? named : Object.keys(tools))] as Format[]
  const missing = missingTools(formats)
  if (missing.length > 0) {
    throw failure(
      'missing_program',
      `Cannot find ${missing.join(' or ')}. Install the packages dpkg and rpm (RHEL: rpm-build),\n` +
        "or build one format with 'npm run packages deb' or 'npm run packages rpm'.",
    )
  }
  const root = join(import.meta.dirname, '../..')
  const directory = join(root, 'dist')
  // Not in the checkout, because rpmbuild cannot work in a path that contains a space.
  const scratch = mkdtempSync(join(tmpdir(), 'gridnode-packages-'))
  try {
    process.stderr.write(`Building ${formats.join(', ')}. Compression takes a few minutes.\n`)
    const program = await stageProgram(root, scratch, machine)
    const paths = writePackages(program, { directory, formats, machine })
    process.stdout.write(`${[...Object.values(paths), join(directory, 'SHA256SUMS')].join('\n')}\n`)
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

if (import.meta.main) await runBuild(main)

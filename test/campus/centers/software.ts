// Installs the real programs of install-software at the two centers: as modules in the style of
// EasyBuild with Lmod or of Spack with Environment Modules, and in the user's own directories.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { CampusSite } from '../site.ts'

export type CenterId = 'north' | 'south'

/** A program of modules.txt. */
export type Program =
  | 'blast'
  | 'bwa'
  | 'compiler'
  | 'espresso'
  | 'fftw'
  | 'gromacs'
  | 'jq'
  | 'lammps'
  | 'miniforge'
  | 'pipeline'
  | 'r'
  | 'samtools'
  | 'solver'

/** Where ada installs each program. */
const ownPaths = {
  bwa: 'opt/bwa',
  mpich: 'opt/mpich',
  lammps: 'opt/lammps',
  r: 'opt/r',
  conda: 'miniforge3',
  environment: '.conda/envs/mine',
} as const
export type OwnProgram = keyof typeof ownPaths

export const softwarePrefix =
  process.env['GRIDNODE_TEST_CENTERS_PREFIX'] ?? '/opt/gridnode-test/centers'
/** Where a center sees that directory. Only root can enter it. */
export const softwareMount = '/admin/software'

/** Every file of the licensed module contains this, including its modulefile. */
export const licensedMark = 'Qz7Lw2Xv9Kj4Rt6Yp1Hn8Bm3'
const scripts: Readonly<Partial<Record<Program, string>>> = {
  solver: `#!/bin/sh\n# ${licensedMark}\necho $(($1 * $1))\n`,
  pipeline: '#!/bin/sh\nfor n; do solver "$n"; done\n',
}
/** At south, only the RPATH of the programs refers to FFTW. */
const dependencies: Readonly<Record<CenterId, Partial<Record<Program, Program>>>> = {
  north: { gromacs: 'fftw', espresso: 'fftw', fftw: 'compiler', pipeline: 'solver' },
  south: { gromacs: 'compiler', pipeline: 'solver' },
}
/** The level of north's hierarchy that the compiler's module adds. It has SAMtools. */
const compilerLevel = '/apps/modules/Compiler/GCC/11.3.0'

interface Module {
  readonly program: Program
  readonly name: string
  readonly directory: string
}

function modulesAt(center: CenterId): Module[] {
  return readFileSync(join(import.meta.dirname, 'modules.txt'), 'utf8')
    .split('\n')
    .map((line) => line.split(/ +/))
    .filter(([first]) => first === center)
    .map(([, program, name = '', directory = '']) => ({
      program: program as Program,
      name,
      directory,
    }))
}

function moduleOf(center: CenterId, program: Program): string {
  return modulesAt(center).find((one) => one.program === program)!.name
}

/** Replaces north's module names, which the jobs use, with those of the center. */
export function withModuleNames(center: CenterId, script: string): string {
  return modulesAt(center).reduce(
    (text, { program, name }) => text.replaceAll(moduleOf('north', program), name),
    script,
  )
}

/** Returns the directories of install-software that are missing for these centers and ada's programs. */
export function missingSoftware(
  centers: readonly CenterId[],
  home: CenterId,
  own: readonly OwnProgram[],
): string[] {
  return [
    'system',
    ...own.map((program) => ownSource(home, program)),
    ...centers.flatMap((center) =>
      ['root', ...modulesAt(center).map(({ program }) => program)]
        .filter((name) => !(name in scripts))
        .map((name) => `${center}/${name}`),
    ),
  ].filter((path) => !existsSync(join(softwarePrefix, `${path}.complete`)))
}

export async function installCenterModules(site: CampusSite): Promise<void> {
  const [root, center] = [site.user('root'), site.id as CenterId]
  const mounts: string[] = []
  for (const module of modulesAt(center)) {
    const { program, name, directory } = module
    const script = scripts[program]
    if (script) root.write(`${directory}/bin/${program}`, script)
    else
      mounts.push(
        `mkdir -p ${directory}; mount --bind -r ${softwareMount}/${center}/${program} ${directory}`,
      )
    const level = program === 'samtools' ? compilerLevel : '/apps/modulefiles'
    if (center === 'north') root.write(`${level}/${name}.lua`, luaModulefile(module))
    else root.write(`/spack/modulefiles/${name}`, tclModulefile(module))
  }
  if (center === 'south') root.write('/etc/environment-modules/modulespath', '/spack/modulefiles\n')
  await root.run(`set -e\n${mounts.join('\n')}`)
}

function luaModulefile({ program, name, directory }: Module): string {
  const dependency = dependencies.north[program]
  return lines(
    `local root = "${directory}"`,
    `conflict("${dirname(name)}")`,
    dependency && `depends_on("${moduleOf('north', dependency)}")`,
    program === 'compiler' && `prepend_path("MODULEPATH", "${compilerLevel}")`,
    program === 'compiler' || program === 'fftw'
      ? 'prepend_path("LD_LIBRARY_PATH", pathJoin(root, "lib"))'
      : 'prepend_path("PATH", pathJoin(root, "bin"))',
    `setenv("EBROOT${dirname(name).toUpperCase().replace('+', 'PLUS')}", root)`,
    program === 'solver' && `setenv("SOLVER_SERIAL", "${licensedMark}")`,
  )
}

function tclModulefile({ program, name, directory }: Module): string {
  const dependency = dependencies.south[program]
  return lines(
    '#%Module1.0',
    dependency && `module load ${moduleOf('south', dependency)}`,
    `conflict ${dirname(name)}`,
    program !== 'compiler' && program !== 'fftw' && `prepend-path PATH {${directory}/bin}`,
    `prepend-path CMAKE_PREFIX_PATH {${directory}/.}`,
    program === 'solver' && `setenv SOLVER_SERIAL ${licensedMark}`,
  )
}

function lines(...all: readonly (string | false | undefined)[]): string {
  return `${all.filter(Boolean).join('\n')}\n`
}

/** The other programs run on both distributions. */
function ownSource(home: CenterId, program: OwnProgram): string {
  return program === 'lammps' || program === 'r' ? `${home}/${program}` : program
}

export async function installOwnPrograms(
  site: CampusSite,
  programs: readonly OwnProgram[],
): Promise<void> {
  const copy = (program: OwnProgram): string =>
    `mkdir -p ${dirname(ownPaths[program])}
    cp -a ${softwareMount}/${ownSource(site.id as CenterId, program)} ${ownPaths[program]}`
  await site.user('root').run(`set -e; cd ~ada\n${programs.map(copy).join('\n')}\nchown -R ada: .`)
}

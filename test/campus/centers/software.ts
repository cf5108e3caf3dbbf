// Installs the real programs of install-software at the two centers: as modules under EasyBuild's
// and Spack's names, and in the user's own directories.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { CampusSite } from '../site.ts'

export type CenterId = 'north' | 'south'

/** A directory of install-software. */
export type Program =
  | 'system'
  | 'mpich'
  | 'bwa'
  | 'samtools'
  | 'jq'
  | 'newer-bwa'
  | 'newer-jq'
  | 'blast'
  | 'lammps'
  | 'espresso'
  | 'gromacs'
  | 'r'
  | 'conda'

export const softwarePrefix =
  process.env['GRIDNODE_TEST_CENTERS_PREFIX'] ?? '/opt/gridnode-test/centers'
/** Where a center sees that directory. Only root can enter it. */
export const softwareMount = '/admin/software'

const modules: Readonly<Record<CenterId, Readonly<Partial<Record<Program, string>>>>> = {
  north: {
    blast: 'BLAST+/2.12.0-gompi-2022a',
    bwa: 'BWA/0.7.17-GCCcore-11.3.0',
    espresso: 'QuantumESPRESSO/6.7-foss-2022a',
    gromacs: 'GROMACS/2022.5-foss-2022a',
    jq: 'jq/1.6-GCCcore-11.3.0',
    lammps: 'LAMMPS/29Sep2021-foss-2022a',
    r: 'R/4.2.2-foss-2022a',
    samtools: 'SAMtools/1.16.1-GCC-11.3.0',
  },
  south: {
    blast: 'blast-plus/2.12.0-gcc-12.2.0-k3vq7xw',
    gromacs: 'gromacs/2022.5-gcc-12.2.0-d5hzr2m',
    'newer-bwa': 'bwa/0.7.18-gcc-14.2.0-u6tyb4n',
    'newer-jq': 'jq/1.7.1-gcc-14.2.0-p2wce7a',
  },
}

export function isUnpacked(program: Program): boolean {
  return existsSync(join(softwarePrefix, `${program}.complete`))
}

/** Returns the center's module with any version of the program. */
export function moduleOf(center: CenterId, program: Program): string | undefined {
  return modules[center][program] ?? modules[center][`newer-${program}` as Program]
}

/** Returns the directories from which the centers' modules of this program are made. */
export function versionsOf(program: Program): Program[] {
  return [program, `newer-${program}` as Program].filter(
    (one) => one in modules.north || one in modules.south,
  )
}

export async function installCenterModules(
  site: CampusSite,
  programs: readonly Program[],
): Promise<void> {
  const root = site.user('root')
  const isSpack = site.id === 'south'
  for (const program of programs) {
    const name = modules[site.id as CenterId][program]
    if (name === undefined) continue
    const directory = isSpack ? `/spack/${program}` : `/apps/software/${name}`
    const variable = name.split('/')[0]!.toUpperCase().replace('+', 'PLUS').replace('-', '_')
    await root.run(`mkdir -p ${directory}; mount --bind ${softwareMount}/${program} ${directory}`)
    root.write(
      `${isSpack ? '/spack' : '/apps'}/modulefiles/${name}.lua`,
      `prepend_path("PATH", "${directory}/bin")\n` +
        `setenv("${isSpack ? `${variable}_ROOT` : `EBROOT${variable}`}", "${directory}")\n`,
    )
  }
}

/** Puts conda in ~/miniforge3, and the other programs in ~/opt. */
export async function installOwnPrograms(
  site: CampusSite,
  programs: readonly Program[],
): Promise<void> {
  await site.user('root').run(`set -e; cd ~ada; mkdir opt
    ${programs.map((one) => `cp -a ${softwareMount}/${one} ${one === 'conda' ? 'miniforge3' : 'opt'}`).join('\n')}
    chown -R ada: .`)
}

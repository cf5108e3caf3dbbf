// The keys of [platform], which override what the daemon detects on its own machine.

import * as v from 'valibot'
import { cpuFeatureNames } from '../../protocol/rules/jobs/platform/cpu-features.ts'
import { repositoryName } from '../../protocol/rules/jobs/platform/cvmfs.ts'
import { parseMeaning, type NodeNames } from '../../protocol/rules/jobs/platform/hardware-names.ts'
import * as fields from './fields.ts'
import { optionalKey } from './fields.ts'

export const platformSchema = v.object({
  libc: optionalKey(
    "Version of glibc on the compute nodes. Set the keys of this section if the nodes differ from the daemon's machine.",
    fields.text('a version such as "2.28"', /^\d{1,3}\.\d{1,3}$/),
    { otherwise: 'detected', example: '"2.28"' },
  ),
  distribution: optionalKey(
    'ID and major version of the distribution, as in /etc/os-release. Rebuilds of RHEL are ' +
      '"rhel", and Ubuntu has its full version.',
    fields.text('a name such as "rhel-8"', /^[\w.-]{1,64}$/),
    { otherwise: 'detected', example: '"rhel-8"' },
  ),
  cpu_features: optionalKey(
    'CPU features that jobs may request, named as in /proc/cpuinfo.',
    fields.words('CPU features such as "avx2"', new RegExp(`^(${cpuFeatureNames.join('|')})$`)),
    { otherwise: 'detected, plus those that Slurm nodes declare', example: '["avx", "avx2"]' },
  ),
  programs: optionalKey(
    'Common programs that tasks find without loading a module.',
    fields.words('program names', /^[\w+.-]{1,64}$/),
    { otherwise: 'detected', example: '["python3", "perl"]' },
  ),
  cvmfs: optionalKey(
    'CVMFS repositories that tasks can read below /cvmfs.',
    fields.words('repository names', repositoryName),
    {
      otherwise: 'those that are mounted, and CVMFS_REPOSITORIES in /etc/cvmfs/default.local',
      example: '["software.eessi.io"]',
    },
  ),
  stack: optionalKey(
    'Name of a software stack that several sites share, so that modules of the same name and ' +
      'version are the same software. Jobs with licensed modules or on several nodes can move between them.',
    fields.text('a name such as "campus-2027"', /^[\w.-]{1,64}$/),
    { otherwise: 'none', example: '"campus-2027"' },
  ),
  node_names: optionalKey(
    'What the node features, GPU types, partitions, nodes and "tmp" (for --tmp) of this site mean at other sites: CPU ' +
      'features or a generation such as "haswell", a GPU such as "gpu:v100-32gb" or "gpu:11gb", several of these, ' +
      '"any" if any node will do, or "home" if the job must stay.',
    v.pipe(
      fields.tableOf(
        'names',
        {
          expected: 'a name of the scheduler',
          ok: (name) => /^\w[\w.:=+-]{0,99}$/.test(name),
          max: 256,
        },
        fields.textAs('CPU features, "gpu:MODEL", "any" or "home"', parseMeaning),
      ),
      v.metadata({ table: undefined }),
    ) as fields.Field<NodeNames>,
    { otherwise: "what 'gridnode admin probe' shows", example: '{ ib = "any", new = "icelake" }' },
  ),
  modules_file: optionalKey(
    "File that lists the modules of the compute nodes, as 'module -t avail' prints them. With an " +
      'empty file, the site publishes no modules.',
    fields.absolutePath(),
    { otherwise: 'the modules of a login shell', example: '"/apps/modules.txt"' },
  ),
})

export type PlatformConfig = v.InferOutput<typeof platformSchema>

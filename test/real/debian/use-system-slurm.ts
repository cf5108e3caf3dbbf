// Selects the machine's own Slurm, which is 22.05 on Debian 12. A test file imports this first.

process.env['GRIDNODE_TEST_SLURM_PREFIX'] = '/usr'

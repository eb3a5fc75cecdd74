// Package deploy tests what users install and copy: the Helm chart, the Compose file, the packages, and the commands and
// links of the manual. Nodes run as local processes, with names, ports and paths mapped to this machine.
package deploy

// Package deploy tests what users install and copy: the Helm chart, the Compose file, the packages and the commands of
// the README. Nodes run as local processes, with names, ports and paths mapped to this machine.
package deploy

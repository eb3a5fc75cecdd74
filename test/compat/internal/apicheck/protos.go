package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
)

// compareProtos returns one line for each finding of buf breaking. The lines have no positions, which every edit moves.
func compareProtos(buf, releasedDir, currentDir string) (found []string, err error) {
	var stderr strings.Builder
	cmd := exec.Command(buf, "breaking", "--against", releasedDir, "--error-format", "json")
	cmd.Dir = currentDir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil && len(out) == 0 {
		return nil, fmt.Errorf("buf breaking: %w\n%s", err, &stderr)
	}
	for line := range bytes.Lines(out) {
		var finding struct{ Path, Type, Message string }
		if err := json.Unmarshal(line, &finding); err != nil || finding.Type == "COMPILE" {
			return nil, fmt.Errorf("buf breaking: %s", line)
		}
		// A deleted file has no path.
		found = append(found, strings.TrimPrefix(finding.Path+": "+finding.Message, ": "))
	}
	return found, nil
}

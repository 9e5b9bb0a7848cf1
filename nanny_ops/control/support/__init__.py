"""What every feature may need: rate limits, outbound HTTP, validators and the metrics of the process."""
